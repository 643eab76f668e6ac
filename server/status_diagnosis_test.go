package server_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

func TestSequenceGapFinding(t *testing.T) {
	t.Parallel()
	var skipped atomic.Int64 // sleeping for a day would make the server take a sample for each second
	skipping := func(o *server.Options) {
		o.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
	}

	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		wantFindings(t, nextStatus(t, s), "ok")
		pid, stranger := newPID(t, s), newPID(t, s)
		appendTo(t, s, 1, pid, 0, 0, 3, http.StatusOK)
		appendTo(t, s, 1, pid, 0, 4, 1, http.StatusConflict)
		wantFindings(t, nextStatus(t, s), "ok") // the missing batch may still be in flight

		for range 5 {
			appendTo(t, s, 1, pid, 0, farAhead, 1, http.StatusConflict)
		}

		status := nextStatus(t, s)
		wantFindings(t, status, "ok",
			`attention out-of-order-sequence Producer 0 left a gap in partition 1 of topic "t": sequences 3 to 999,999 are missing.`)
		f := status.Findings[0]
		if f.Topic != "t" {
			t.Errorf("f.Topic = %q, want %q", f.Topic, "t")
		}
		if *f.Partition != 1 {
			t.Errorf("f.Partition = %d, want 1", *f.Partition)
		}
		if *f.PID != pid {
			t.Errorf("f.PID = %v, want %v", *f.PID, pid)
		}
		if f.Times != 5 {
			t.Errorf("f.Times = %d, want 5", f.Times)
		}

		// Neither time nor a flood of duplicates removes the finding.
		for range 600 {
			appendTo(t, s, 1, pid, 0, 0, 3, http.StatusOK)
		}

		time.Sleep(time.Hour)
		wantFindings(t, nextStatus(t, s), "ok", "attention out-of-order-sequence")
		appendTo(t, s, 1, pid, 0, 3, 1, http.StatusOK)
		wantFindings(t, nextStatus(t, s), "ok", "over out-of-order-sequence")

		// A new epoch does not bring the records back, so their loss needs attention for an hour.
		appendTo(t, s, 0, stranger, 2, farAhead, 1, http.StatusConflict)
		wantFindings(t, nextStatus(t, s), "ok", "attention out-of-order-sequence Producer 1",
			"over out-of-order-sequence Producer 0")
		appendTo(t, s, 0, stranger, 3, 0, 1, http.StatusOK)
		wantFindings(t, nextStatus(t, s), "ok", "attention out-of-order-sequence Producer 1", "over")
		skipped.Store(int64(time.Hour))
		wantFindings(t, nextStatus(t, s), "ok", "over out-of-order-sequence Producer 1", "over")

		skipped.Store(int64(25 * time.Hour))
		wantFindings(t, nextStatus(t, s), "ok")
		skipped.Store(0) // back to the time of the engine, which dates the refusals
		appendTo(t, s, 0, stranger, 3, farAhead, 1, http.StatusConflict)
		wantFindings(t, nextStatus(t, s), "ok", "attention out-of-order-sequence Producer 1",
			"attention out-of-order-sequence Producer 1", "over out-of-order-sequence Producer 0")
		serveJSON(s, http.MethodDelete, "/topics/t", "")
		wantFindings(t, nextStatus(t, s), "ok")
	}, skipping)
}

func TestGapOfNamedProducer(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		serveJSON(s, http.MethodPut, "/producers/importer", "")
		appendTo(t, s, 1, 0, 0, farAhead, 1, http.StatusConflict)
		wantFindings(t, nextStatus(t, s), "ok",
			`attention out-of-order-sequence Producer "importer" left a gap in partition 1 of topic "t"`)
		for _, path := range []string{"/producers", "/producers?sort=pid", "/producers/0", "/topics/t/partitions/1/producers"} {
			appendTo(t, s, 1, 0, 0, 0, 1, http.StatusOK)
			if body := serveJSON(s, http.MethodGet, path, "").Body.String(); !strings.Contains(body, `"name":"importer"`) {
				t.Errorf("%s = %s, want the producer's name", path, body)
			}
		}
	})
}

func TestProducerRefusalsAreFindings(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		pid := newPID(t, s)
		appendTo(t, s, 0, pid, 1, 0, 2, http.StatusOK)
		appendTo(t, s, 0, pid, 1, 0, 2, http.StatusOK)
		if status := nextStatus(t, s); !strings.Contains(status.Advice, "One duplicate") || len(status.Findings) != 0 {
			t.Errorf("after a duplicate: status = %+v, want advice about one duplicate, and no findings", status)
		}

		appendTo(t, s, 0, pid, 0, 2, 1, http.StatusConflict)
		wantFindings(t, nextStatus(t, s), "ok",
			`attention producer-fenced An old instance of producer 0 wrote to partition 0 of topic "t".`)

		reused := `{"pid":0,"epoch":1,"baseSeq":0,"records":[{"value":2},{"value":3}]}`
		w := serveJSON(s, http.MethodPost, "/topics/t/partitions/0/batches", reused)
		if w.Code != http.StatusUnprocessableEntity {
			t.Fatalf("reused sequences = %d %s, want 422", w.Code, w.Body)
		}
		wantFindings(t, nextStatus(t, s), "ok",
			`attention sequence-reused Producer 0 reused sequences 0 to 1 for other records in partition 0 of topic "t"`,
			"attention producer-fenced")
		time.Sleep(6 * time.Minute)
		wantFindings(t, nextStatus(t, s), "ok", "over sequence-reused", "over producer-fenced")

		appendTo(t, s, 0, pid, 1, 1, 4, http.StatusConflict)
		wantFindings(t, nextStatus(t, s), "ok", "attention sequence-overlap", "over", "over")
		if err := st.ExpireProducer(t.Context(), store.Partition{Topic: "t"}, pid); err != nil {
			t.Fatal(err)
		}
		appendTo(t, s, 0, pid, 1, 2, 1, http.StatusConflict)
		wantFindings(t, nextStatus(t, s), "ok", `attention producer-expired Producer 0 had expired in partition 0 of topic "t".`,
			"over sequence-overlap", "over", "over")
	})
}

// Requests to a trial topic cause no finding, and are not counted.
func TestTrialTopicsCauseNoFindings(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		topic := "/topics/" + store.TrialPrefix + "1"
		serveJSON(s, http.MethodPut, topic, "")
		newPID(t, s)
		for _, base := range []string{"0", "0", "1000000"} {
			serveJSON(s, http.MethodPost, topic+"/partitions/0/batches",
				`{"pid":0,"epoch":0,"baseSeq":`+base+`,"records":[{"value":1}]}`)
		}

		status := nextStatus(t, s)
		wantFindings(t, status, "ok")
		if status.Sentence != "Ready." {
			t.Errorf("sentence = %q, want %q", status.Sentence, "Ready.")
		}
	})
}

// unreadyStore reports that it accepts no appends.
type unreadyStore struct {
	*memory.Store
	err error
}

func (u unreadyStore) Ready() error { return u.err }

func TestDiagnosisOfTheStore(t *testing.T) {
	t.Parallel()
	for code, words := range map[store.Code]string{
		store.CodeStorageFull: "The storage is full.", store.CodeStorageFailed: "The storage has failed.",
		store.CodeInternal: "refuses appends",
	} {
		synctest.Test(t, func(t *testing.T) {
			s, err := server.New(server.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Drain()
			s.Serve(unreadyStore{memory.Open(memory.Options{}), store.Errorf(code, "no")})
			wantFindings(t, nextStatus(t, s), "trouble", "trouble "+string(code)+" ")
			if status := nextStatus(t, s); !strings.Contains(status.Sentence, words) {
				t.Errorf("%s: sentence = %q, want it to contain %q", code, status.Sentence, words)
			}
		})
	}
}

// statsStore is a store whose statistics a test can change.
type statsStore struct {
	*memory.Store
	change func(*store.Stats)
}

func (s statsStore) Stats() store.Stats {
	st := s.Store.Stats()
	s.change(&st)
	return st
}

func TestDiagnosisOfResources(t *testing.T) {
	t.Parallel()
	for code, change := range map[string]func(*store.Stats){
		"producers-many": func(s *store.Stats) { s.NearMaxProducers = 2 },
		"store-sparse":   func(s *store.Stats) { s.DiskFree, s.FreeBytes = 100<<30, 33<<30 },
		"disk-low":       func(s *store.Stats) { s.DiskFree, s.FreeBytes = 100<<20, 50<<20 },
		"commits-slow": func(s *store.Stats) {
			n := time.Now().Unix() // grows from event to event
			s.Commits, s.CommitNanos = n, n*int64(2*time.Second)
			s.CommitTimes[store.DurationBucket(2*time.Second)] = n
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, err := server.New(server.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Drain()
			s.Serve(statsStore{memory.Open(memory.Options{}), change})
			wantFindings(t, nextStatus(t, s), "attention", "attention "+code)
		})
	}
}
