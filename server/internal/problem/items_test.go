package problem_test

import (
	"net/http"
	"strconv"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

func TestEachItemKeepsItsReason(t *testing.T) {
	overtaken := (&store.Append{RoutedWith: 1}).CheckRouting(2)
	err := &problem.ItemsError{
		Errors:  []error{problem.ScopeMissing("no"), overtaken, problem.Malformed("", "is empty")},
		Pointer: func(index int) string { return "/appends/" + strconv.Itoa(index) },
	}

	p := problem.Answer(err, http.Header{})

	if p.Code != string(store.CodeNotReady) || p.Reason != openapi.ReasonPartitionsAdded {
		t.Errorf("got the code %s and the reason %q, want those of the second item", p.Code, p.Reason)
	}
	for i, want := range []string{openapi.ReasonScopeMissing, openapi.ReasonPartitionsAdded, ""} {
		if got := p.Errors[i].Reason; got != want {
			t.Errorf("item %d has the reason %q, want %q", i, got, want)
		}
	}
}
