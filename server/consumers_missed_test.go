package server_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

const missedByC = ` deleted from topic "t" before the consumer "c" had committed`

// trimBefore deletes the first records of partition 0 of the topic t, as retention would.
func trimBefore(t *testing.T, st *memory.Store, offset int64) {
	t.Helper()
	if _, err := st.Trim(t.Context(), store.Partition{Topic: "t"}, offset); err != nil {
		t.Fatal(err)
	}
}

// requestConsumerC sends a request about the consumer c of the topic t, which must succeed.
func requestConsumerC(t *testing.T, s *server.Server, method, path, body string) {
	t.Helper()
	if a := serveJSON(s, method, "/topics/t/consumers/c"+path, body); a.Code/100 != 2 {
		t.Fatalf("%s %s: status = %d, want 2xx: %s", method, path, a.Code, a.Body)
	}
}

func TestRecordsThatAStoppedConsumerMissesAreCountedOnce(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		appendRecords(t, s, 2)
		requestConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":1}`)
		trimBefore(t, st, 2)
		time.Sleep(stuckAfter) // several scans
		wantFindings(t, nextStatus(t, s), "attention", "attention records-missed 1 record was"+missedByC+" it.")

		appendRecords(t, s, 3)
		trimBefore(t, st, 4)
		runWorker(t, s, "c", time.Second, 0, 0) // It moves on before the next scan.
		time.Sleep(stuckAfter)
		wantFindings(t, nextStatus(t, s), "attention", "attention records-missed 3 records were"+missedByC+" them.")

		requestConsumerC(t, s, http.MethodDelete, "", "")
		wantFindings(t, nextStatus(t, s), "ok", "over records-missed")
	}, withStuckAfter)
}

func TestScheduledConsumerReportsMissedRecordsWhenItRuns(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		appendRecords(t, s, 4)
		requestConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":1}`)
		requestConsumerC(t, s, http.MethodPatch, "", `{"scheduled":true}`)
		trimBefore(t, st, 3)
		wantNoFindingsFor(t, s, stuckAfter)

		for range 2 { // a worker that crashes before its commit sees the same gap again
			requestConsumerC(t, s, http.MethodPost, "/claim", `{"member":"m","ttlMs":3000}`)
		}
		wantFindings(t, nextStatus(t, s), "attention", "attention records-missed 2 records were"+missedByC)

		if err := st.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(stuckAfter)
		wantFindings(t, nextStatus(t, s), "ok", "over records-missed")
	}, withStuckAfter)
}

func TestDeletingCommittedRecordsIsNoFinding(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		appendRecords(t, s, 4)
		runWorker(t, s, "c", time.Second, 0, 0)
		trimBefore(t, st, 4)
		appendRecords(t, s, 1)
		runWorker(t, s, "c", time.Second, 0, 0)
		runWorker(t, s, "new", time.Second, 0, 0) // it starts after the deleted records
		wantNoFindingsFor(t, s, stuckAfter)
	}, withStuckAfter)
}

func TestSeekToDeletedRecordsIsNoFinding(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		appendRecords(t, s, 4)
		trimBefore(t, st, 4)
		requestConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":0,"rewind":true}`)
		wantNoFindingsFor(t, s, stuckAfter)
		appendRecords(t, s, 1)
		runWorker(t, s, "c", time.Second, 0, 0)

		// This rewind does not go through the server, like one through a gateway of an older release.
		trimBefore(t, st, 5)
		rewind := store.PositionCommit{Partition: store.Partition{Topic: "t"}, Consumer: "c", NextOffset: 4, Rewind: true}
		if _, err := st.Commit(t.Context(), store.Unit{Positions: []store.PositionCommit{rewind}}); err != nil {
			t.Fatal(err)
		}
		wantNoFindingsFor(t, s, stuckAfter)
		appendRecords(t, s, 1)
		runWorker(t, s, "c", time.Second, 0, 0)
		wantNoFindingsFor(t, s, stuckAfter)
	}, withStuckAfter)
}

func TestPushReportsItsMissedRecordsItself(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		appendRecords(t, s, 1)
		runWorker(t, s, "c", time.Second, 0, 0)
		// The push is paused before there is anything to send.
		requestConsumerC(t, s, http.MethodPut, "/push", `{"url":"http://127.0.0.1:1"}`)
		requestConsumerC(t, s, http.MethodPatch, "/push", `{"paused":true}`)
		appendRecords(t, s, 2)
		trimBefore(t, st, 3)
		time.Sleep(stuckAfter)

		for _, f := range nextStatus(t, s).Findings {
			if f.Code != "push-trimmed" {
				t.Errorf("got the finding %+v, want only push-trimmed", f)
			}
		}
	}, withStuckAfter, withWebhooks)
}

func TestRestartReportsOnlyNewlyMissedRecords(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		appendRecords(t, s, 4)
		requestConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":1}`)
		trimBefore(t, st, 4)
		time.Sleep(stuckAfter)
		wantFindings(t, nextStatus(t, s), "attention", "attention records-missed 3 records were")

		s.Drain()
		s = newServerOnStore(t, st)
		wantNoFindingsFor(t, s, stuckAfter)

		appendRecords(t, s, 2)
		trimBefore(t, st, 6)
		time.Sleep(stuckAfter)
		wantFindings(t, nextStatus(t, s), "attention", "attention records-missed 2 records were")

		requestConsumerC(t, s, http.MethodDelete, "", "")
		if left, _, err := st.Settings(t.Context()); err != nil || len(left) > 0 {
			t.Errorf("Settings = %q, %v; want none after the consumer is deleted", left, err)
		}
	}, withStuckAfter)
}

func TestSeekToDeletedRecordsIsNoFindingAfterARestart(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		appendRecords(t, s, 4)
		trimBefore(t, st, 3)
		requestConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":0,"rewind":true}`)

		s.Drain()
		s = newServerOnStore(t, st)
		runWorker(t, s, "c", time.Second, 0, 0)
		wantNoFindingsFor(t, s, stuckAfter)
	}, withStuckAfter)
}

func TestSeekToDeletedRecordsHidesNoLoss(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		appendRecords(t, s, 5)
		requestConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":3}`)
		trimBefore(t, st, 5)
		requestConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":0,"rewind":true}`)

		time.Sleep(stuckAfter)
		wantFindings(t, nextStatus(t, s), "attention", "attention records-missed 2 records were")
	}, withStuckAfter)
}

func TestRefusedSeekHidesNoLoss(t *testing.T) {
	t.Parallel()
	l := newAuthEnvWithStore(t, openBolt(t, t.TempDir()), access.Options{})
	l.createTopic("t")
	alice, bob := l.token(t, "alice", "consume"), l.token(t, "bob", "consume")
	l.doJSON("PUT", billingPath+"/partitions/0", `{"nextOffset":0}`, alice).wantStatus(200)
	l.doJSON("PATCH", billingPath, `{"scheduled":true}`, l.root).wantStatus(200)
	l.doJSON("POST", "/topics/t/partitions/0/batches", `{"records":[`+jsonRecords(6)+`]}`, l.root).wantStatus(200)
	l.do("DELETE", "/topics/t/partitions/0/records?before=5", "", l.root).wantStatus(200)

	l.doJSON("PUT", billingPath+"/partitions/0", `{"nextOffset":4}`, bob).wantProblem("forbidden")
	l.claim(`"a"`, alice)

	l.waitFor("all missed records are reported", func() bool {
		return strings.Contains(string(l.get("/findings", l.root).body), "5 records were deleted")
	})
}
