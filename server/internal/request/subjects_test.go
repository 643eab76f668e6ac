package request

import (
	"testing"

	"github.com/oncelog/oncelog/server/access"
)

func TestSubjectIsForgottenWithItsLastRequest(t *testing.T) {
	t.Parallel()
	subjects := activeSubjects{byName: map[string]*subjectUsage{}}
	x := &Exchange{Caller: &access.Caller{Name: "anna"}}
	subjects.begin(x, false)
	subjects.begin(x, false)

	for _, want := range []int{1, 0} {
		subjects.end(x, false)
		if got := len(subjects.byName); got != want {
			t.Errorf("%d subjects are tracked, want %d", got, want)
		}
	}
}
