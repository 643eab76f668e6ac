package server_test

import (
	"regexp"
	"testing"
)

func TestUnknownPathPointsToAListThatNeedsNoBrowser(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()

	detail := e.get("/topic/orders").wantProblem("not-found").Detail
	list := regexp.MustCompile(`(/\S+) lists the paths`).FindStringSubmatch(detail)
	if list == nil {
		t.Fatalf("detail = %q, want it to say what lists the paths", detail)
	}

	e.get(list[1]).wantStatus(200).wantBodyContains("/topics/{topic}/partitions/{partition}/batches")
}
