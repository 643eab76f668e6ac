package match

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/store/batch"
)

func filterOf(t *testing.T, conditions ...string) *Filter {
	t.Helper()
	f := new(Filter)
	for _, condition := range conditions {
		name, text, _ := strings.Cut(condition, "=")
		if err := f.Where(name, text); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

// The partitions of a push share their filter, so it is used concurrently.
func TestSeveralPlacesAtOnce(t *testing.T) {
	f := filterOf(t, "body:/b=2", "key=k", "body:/a=1", "body:/b=3*")
	var all sync.WaitGroup
	for value, want := range map[string]bool{
		`{"a":1,"b":2}`: true, `{"b":"30","a":"1"}`: true, "a=1&b=2": true,
		`{"a":2,"b":1}`: false, `{"a":1,"c":2}`: false, `{"a":1,"b":[2]}`: false, "a=1&b=2&b=2": false, "12": false,
	} {
		all.Go(func() {
			for range 100 {
				if f.Matches(&batch.Record{Key: []byte("k"), Value: []byte(value), ValueForm: batch.FormText}) != want {
					t.Errorf("Matches(%s) = %v, want %v", value, !want, want)
					return
				}
			}
		})
	}
	all.Wait()
}

// Each pass over this form allocates once for each of its fields, so allocations count the passes.
func TestValueIsParsedOnce(t *testing.T) {
	form := strings.Repeat("%41&", 1000)
	var conditions []string
	for n := range 20 {
		form, conditions = form+fmt.Sprintf("k%d=v&", n), append(conditions, fmt.Sprintf("body:/k%d=v", n))
	}

	r := &batch.Record{Value: []byte(form), ValueForm: batch.FormText}
	allocations := func(f *Filter) float64 {
		return testing.AllocsPerRun(5, func() {
			if !f.Matches(r) {
				t.Error("the form does not match")
			}
		})
	}

	if one, twenty := allocations(filterOf(t, conditions[0])), allocations(filterOf(t, conditions...)); twenty > 2*one {
		t.Errorf("got %v allocations for one place and %v for twenty, want at most twice as many", one, twenty)
	}
}
