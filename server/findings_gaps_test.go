package server_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

func TestRefusalWithinAGapDoesNotShrinkIt(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		pid := newPID(t, s)
		appendTo(t, s, 0, pid, 0, 0, 3, http.StatusOK)
		appendTo(t, s, 0, pid, 0, 27, 1, http.StatusConflict)
		time.Sleep(time.Minute)

		appendTo(t, s, 0, pid, 0, 5, 1, http.StatusConflict)
		wantFindings(t, nextStatus(t, s), "ok", "sequences 3 to 26 are missing")

		appendTo(t, s, 0, pid, 0, 3, 3, http.StatusOK)
		wantFindings(t, nextStatus(t, s), "ok", "sequences 6 to 26 are missing")
	})
}

func TestHeadlineMentionsAGapUntilItIsFilled(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		wantHeadline := func(want string) {
			t.Helper()
			if got := nextStatus(t, s).Sentence; got != want {
				t.Errorf("the headline is %q, want %q", got, want)
			}
		}

		pid := newPID(t, s)
		appendTo(t, s, 0, pid, 0, 0, 3, http.StatusOK)
		appendTo(t, s, 0, pid, 0, 27, 1, http.StatusConflict)
		time.Sleep(time.Minute)
		wantHeadline("Ready, but records may be missing.")

		// The finding ends an hour after the producer has gone on, but most of the records are still missing.
		appendTo(t, s, 0, pid, 0, 3, 1, http.StatusOK)
		time.Sleep(time.Hour)
		wantFindings(t, nextStatus(t, s), "ok", "over out-of-order-sequence")
		wantHeadline("Ready, but records may be missing.")

		appendTo(t, s, 0, pid, 0, 4, 23, http.StatusOK)
		wantHeadline("Nothing lost, nothing doubled.")
	})
}
