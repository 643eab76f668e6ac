package request

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server/access"
)

func TestSubjectIsForgottenWithItsLastRequest(t *testing.T) {
	t.Parallel()
	subjects := activeSubjects{byName: map[string]*subjectUsage{}}
	x := &Exchange{Caller: &access.Caller{Name: "anna"}}
	subjects.add(x, subjectRequest{})
	subjects.add(x, subjectRequest{})

	for _, want := range []int{1, 0} {
		subjects.end(x, subjectRequest{})
		if got := len(subjects.byName); got != want {
			t.Errorf("%d subjects are tracked, want %d", got, want)
		}
	}
}

func TestOnlyLoadedRecordsMayExceedTheMemoryOfASubject(t *testing.T) {
	t.Parallel()
	var usage atomic.Int64
	usage.Store(30)
	read := reservation{pool: newMemoryPool(100, 0, time.Second, "full")}
	read.subjectUsage.Store(&usage)

	if err := read.growForLoadedRecords(t.Context(), 50, false); err != nil {
		t.Errorf("reserving memory for loaded records failed with %v, want success", err)
	}
	if read.tryGrow(51) {
		t.Error("the subject got further memory beyond three quarters of the pool, want a refusal")
	}
}
