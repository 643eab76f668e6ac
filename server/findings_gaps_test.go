package server_test

import (
	"fmt"
	"net/http"
	"strings"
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
		wantFindings(t, nextStatus(t, s), "ok", "sequence 27 is missing")

		appendTo(t, s, 0, pid, 0, 27, 1, http.StatusOK)
		wantHeadline("Nothing lost, nothing doubled.")
	})
}

func TestNewEpochEndsTheAlarmButNotTheDoubtAboutRefusedBatches(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		pid := newPID(t, s)
		appendTo(t, s, 0, pid, 0, 1, 3, http.StatusConflict)
		appendTo(t, s, 0, pid, 0, 0, 1, http.StatusOK)

		appendTo(t, s, 0, pid, 1, 0, 1, http.StatusOK)

		status := nextStatus(t, s)
		wantFindings(t, status, "ok", "over out-of-order-sequence")
		wantFindings(t, status, "ok", "the refused records of sequences 1 to 3 may be missing")
		if want := "Ready, but records may be missing."; status.Sentence != want {
			t.Errorf("the headline is %q, want %q", status.Sentence, want)
		}
	})
}

func wantAdvice(t *testing.T, s *server.Server, want ...string) {
	t.Helper()
	status := nextStatus(t, s)
	wantFindings(t, status, "ok", "attention out-of-order-sequence")
	for _, f := range status.Findings {
		for _, text := range want {
			if !strings.Contains(f.Advice, text) {
				t.Errorf("the advice is %q, want it to contain %q", f.Advice, text)
			}
		}
	}
}

func expireInPartition(t *testing.T, s *server.Server, partition int, pid int64, want int) {
	t.Helper()
	w := serveJSON(s, http.MethodDelete, fmt.Sprintf("/topics/t/partitions/%d/producers/%d", partition, pid), "")
	if w.Code != want {
		t.Errorf("expiring producer %d in partition %d: status = %d, want %d: %s", pid, partition, w.Code, want, w.Body)
	}
}

// The server cannot tell a wrong first batch from a restore that has lost all of the producer's records.
func TestExpiryWithoutStateEndsTheAlarmAndKeepsTheReport(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(t *testing.T, s *server.Server) (epoch int64){
		"of a new producer": func(t *testing.T, s *server.Server) int64 {
			newPID(t, s)
			return 0
		},
		"of a named producer": func(_ *testing.T, s *server.Server) int64 {
			serveJSON(s, http.MethodPut, "/producers/importer", "")
			return 0
		},
		"after an expiry": func(t *testing.T, s *server.Server) int64 {
			appendTo(t, s, 1, newPID(t, s), 0, 0, 1, http.StatusOK)
			expireInPartition(t, s, 1, 0, http.StatusNoContent)
			return 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
				epoch := prepare(t, s)
				for range 2 {
					time.Sleep(time.Minute)
					appendTo(t, s, 1, 0, epoch, farAhead, 1, http.StatusConflict)
				}
				wantAdvice(t, s, "Each partition starts at sequence 0", "oncelog producers expire 0 --topic t --partition 1 ")

				expireInPartition(t, s, 0, 0, http.StatusNotFound)
				expireInPartition(t, s, 1, newPID(t, s), http.StatusNotFound)
				wantAdvice(t, s)

				expireInPartition(t, s, 1, 0, http.StatusNoContent)
				status := nextStatus(t, s)
				wantFindings(t, status, "ok", "over out-of-order-sequence")
				if !strings.Contains(status.Sentence, "missing") {
					t.Errorf("the headline is %q, want it to mention missing records", status.Sentence)
				}
				expireInPartition(t, s, 1, 0, http.StatusNotFound)

				// A producer that comes back with the same gap is stuck again.
				appendTo(t, s, 1, 0, epoch, farAhead, 1, http.StatusConflict)
				wantAdvice(t, s)
				appendTo(t, s, 1, 0, epoch, 0, 1, http.StatusOK)
			})
		})
	}
}

func TestExpiryKeepsTheReportOfMissingRecords(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		pid := newPID(t, s)
		appendTo(t, s, 0, pid, 0, 0, 3, http.StatusOK)
		appendTo(t, s, 0, pid, 0, farAhead, 1, http.StatusConflict)
		wantAdvice(t, s, "oncelog producers expire 0 --topic t --partition 0 ")

		for _, status := range []int{http.StatusNoContent, http.StatusNotFound} {
			expireInPartition(t, s, 0, pid, status)
			wantFindings(t, nextStatus(t, s), "ok", "over out-of-order-sequence")
		}
	})
}
