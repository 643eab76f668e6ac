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

// askConsumerC sends a request about the consumer c of the topic t, which must succeed.
func askConsumerC(t *testing.T, s *server.Server, method, path, body string) {
	t.Helper()
	if a := send(s, method, "/topics/t/consumers/c"+path, body); a.Code/100 != 2 {
		t.Fatal(a.Code, a.Body)
	}
}

func TestRecordsThatAStoppedConsumerMissesAreCountedOnce(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		arrive(t, s, 2)
		askConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":1}`)
		trimBefore(t, st, 2)
		time.Sleep(stuckAfter) // several scans
		says(t, diagnosis(t, s), "attention", "attention records-missed 1 record was"+missedByC+" it.")

		arrive(t, s, 3)
		trimBefore(t, st, 4)
		work(t, s, "c", time.Second, 0, 0) // which moves on before the next scan
		time.Sleep(stuckAfter)
		says(t, diagnosis(t, s), "attention", "attention records-missed 3 records were"+missedByC+" them.")

		askConsumerC(t, s, http.MethodDelete, "", "")
		says(t, diagnosis(t, s), "ok", "over records-missed")
	}, withStuckAfter)
}

func TestScheduledConsumerReportsMissedRecordsWhenItRuns(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		arrive(t, s, 4)
		askConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":1}`)
		askConsumerC(t, s, http.MethodPatch, "", `{"scheduled":true}`)
		trimBefore(t, st, 3)
		staysCalm(t, s, stuckAfter)
		for range 2 { // a worker that crashes before its commit sees the same gap again
			askConsumerC(t, s, http.MethodPost, "/claim", `{"member":"m","ttlMs":3000}`)
		}
		says(t, diagnosis(t, s), "attention", "attention records-missed 2 records were"+missedByC)

		if err := st.DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(stuckAfter)
		says(t, diagnosis(t, s), "ok", "over records-missed")
	}, withStuckAfter)
}

func TestDeletingCommittedRecordsIsNoFinding(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		arrive(t, s, 4)
		work(t, s, "c", time.Second, 0, 0)
		trimBefore(t, st, 4)
		arrive(t, s, 1)
		work(t, s, "c", time.Second, 0, 0)
		work(t, s, "new", time.Second, 0, 0) // it starts after the deleted records
		staysCalm(t, s, stuckAfter)
	}, withStuckAfter)
}

func TestSeekToDeletedRecordsIsNoFinding(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		arrive(t, s, 4)
		trimBefore(t, st, 4)
		askConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":0,"rewind":true}`)
		staysCalm(t, s, stuckAfter)
		arrive(t, s, 1)
		work(t, s, "c", time.Second, 0, 0)

		// This rewind does not go through the server, like one through a gateway of an older release.
		trimBefore(t, st, 5)
		rewind := store.PositionCommit{Partition: store.Partition{Topic: "t"}, Consumer: "c", NextOffset: 4, Rewind: true}
		if _, err := st.Commit(t.Context(), store.Unit{Positions: []store.PositionCommit{rewind}}); err != nil {
			t.Fatal(err)
		}
		staysCalm(t, s, stuckAfter)
		arrive(t, s, 1)
		work(t, s, "c", time.Second, 0, 0)
		staysCalm(t, s, stuckAfter)
	}, withStuckAfter)
}

func TestPushReportsItsMissedRecordsItself(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		arrive(t, s, 1)
		work(t, s, "c", time.Second, 0, 0)
		askConsumerC(t, s, http.MethodPut, "/push", `{"url":"http://127.0.0.1:1"}`) // it is paused before there is anything to send
		askConsumerC(t, s, http.MethodPatch, "/push", `{"paused":true}`)
		arrive(t, s, 2)
		trimBefore(t, st, 3)
		time.Sleep(stuckAfter)
		for _, f := range diagnosis(t, s).Findings {
			if f.Code != "push-trimmed" {
				t.Errorf("%+v", f)
			}
		}
	}, withStuckAfter, withWebhooks)
}

func TestRestartReportsOnlyNewlyMissedRecords(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		arrive(t, s, 4)
		askConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":1}`)
		trimBefore(t, st, 4)
		time.Sleep(stuckAfter)
		says(t, diagnosis(t, s), "attention", "attention records-missed 3 records were")

		s.Drain()
		s = another(t, st)
		staysCalm(t, s, stuckAfter)

		arrive(t, s, 2)
		trimBefore(t, st, 6)
		time.Sleep(stuckAfter)
		says(t, diagnosis(t, s), "attention", "attention records-missed 2 records were")

		askConsumerC(t, s, http.MethodDelete, "", "")
		if left, _, err := st.Settings(t.Context()); err != nil || len(left) > 0 {
			t.Errorf("the deleted consumer leaves the settings %q: %v", left, err)
		}
	}, withStuckAfter)
}

func TestSeekToDeletedRecordsIsNoFindingAfterARestart(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		arrive(t, s, 4)
		trimBefore(t, st, 3)
		askConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":0,"rewind":true}`)

		s.Drain()
		s = another(t, st)
		work(t, s, "c", time.Second, 0, 0)
		staysCalm(t, s, stuckAfter)
	}, withStuckAfter)
}

func TestSeekToDeletedRecordsHidesNoLoss(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		arrive(t, s, 5)
		askConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":3}`)
		trimBefore(t, st, 5)
		askConsumerC(t, s, http.MethodPut, "/partitions/0", `{"nextOffset":0,"rewind":true}`)

		time.Sleep(stuckAfter)
		says(t, diagnosis(t, s), "attention", "attention records-missed 2 records were")
	}, withStuckAfter)
}

func TestRefusedSeekHidesNoLoss(t *testing.T) {
	t.Parallel()
	l := newLockedEnvOver(t, openBolt(t, t.TempDir()), access.Options{})
	l.topic("t")
	alice, bob := l.token(t, "alice", "consume"), l.token(t, "bob", "consume")
	l.json("PUT", billing+"/partitions/0", `{"nextOffset":0}`, alice).is(200)
	l.json("PATCH", billing, `{"scheduled":true}`, l.root).is(200)
	l.json("POST", "/topics/t/partitions/0/batches", `{"records":[`+records(6)+`]}`, l.root).is(200)
	l.do("DELETE", "/topics/t/partitions/0/records?before=5", "", l.root).is(200)

	l.json("PUT", billing+"/partitions/0", `{"nextOffset":4}`, bob).problem("forbidden")
	l.claim(`"a"`, alice)

	l.until("all missed records are reported", func() bool {
		return strings.Contains(string(l.get("/findings", l.root).body), "5 records were deleted")
	})
}
