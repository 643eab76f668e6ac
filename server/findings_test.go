package server_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// checkFindings fails the test unless an uptime monitor's check gets the given status, and both its response and the
// list of findings contain words. It returns the list.
func checkFindings(t *testing.T, s *server.Server, status int, words string) openapi.FindingList {
	t.Helper()
	if a := serveJSON(s, http.MethodGet, "/findings?check=true", ""); a.Code != status ||
		!strings.Contains(a.Body.String(), words) {
		t.Errorf("GET of the check = %d %s, want %d and %q", a.Code, a.Body, status, words)
	}
	if a := serveJSON(s, http.MethodHead, "/findings?check=true", ""); a.Code != status {
		t.Errorf("HEAD of the check = %d, want %d", a.Code, status)
	}

	a := serveJSON(s, http.MethodGet, "/findings", "")
	if a.Code != http.StatusOK || !strings.Contains(a.Body.String(), words) {
		t.Fatalf("GET /findings = %d %s, want 200 and %q", a.Code, a.Body, words)
	}
	return decodeJSON[openapi.FindingList](t, a.Body.String())
}

func TestFindingsMatchTheOpenAPIDocument(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.get("/findings?check=yes").wantProblem("malformed-request")
	e.get("/findings").wantStatus(200)
	newEnvWithoutStore(t).get("/findings?check=true").wantProblem("not-ready")
}

// Records that wait for a paused consumer raise a finding, unless the consumer is marked as a scheduled job.
func TestRecordsBehindAPauseAreAFinding(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		const push, paused = "/topics/t/consumers/c/push", `1 finding needs attention: push-left-paused in topic \"t\"`
		// The push is paused before there is anything to send.
		serveJSON(s, http.MethodPut, push, `{"url":"http://127.0.0.1:1"}`)
		if a := serveJSON(s, http.MethodPatch, push, `{"paused":true}`); a.Code != http.StatusOK {
			t.Fatalf("pausing the push = %d %s, want 200", a.Code, a.Body)
		}

		wantNoFindingsFor(t, s, 2*stuckAfter)
		appendRecords(t, s, 3)
		wantNoFindingsFor(t, s, stuckAfter-2*time.Second)
		time.Sleep(stuckAfter)
		wantFindings(t, nextStatus(t, s), "attention", " is paused: 3 records wait")
		checkFindings(t, s, 503, paused)

		setScheduled(t, s, "c", true)
		checkFindings(t, s, 200, "no finding needs attention")
		metrics := serveJSON(s, http.MethodGet, "/metrics", "").Body.String()
		if !strings.Contains(metrics, "\noncelog_consumer_scheduled{") {
			t.Error("the metrics lack oncelog_consumer_scheduled, so an alert would fire for a scheduled consumer")
		}

		setScheduled(t, s, "c", false)
		checkFindings(t, s, 503, paused)
	}, withStuckAfter, withWebhooks)
}

func TestFindingsDoNotWaitForTheNextScan(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		checkFindings(t, s, 200, `"findings":[]`)
		runWorker(t, s, "c", time.Second, 0, 0)
		appendRecords(t, s, 1)
		time.Sleep(7 * time.Minute)
		checkFindings(t, s, 503, "workers-stopped")

		runWorker(t, s, "c", time.Second, 0, 0)
		time.Sleep(6 * time.Second)
		checkFindings(t, s, 200, "no finding")
	})
}

// A producer's finding does not change the server's level, but it fails the check until it is resolved.
func TestFindingsCountProducers(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		pid := newPID(t, s)
		appendTo(t, s, 0, pid, 0, 0, 1, http.StatusOK)
		appendTo(t, s, 0, pid, 0, 10, 1, http.StatusConflict)
		time.Sleep(time.Second)
		checkFindings(t, s, 503, "out-of-order-sequence")

		appendTo(t, s, 0, pid, 0, 1, 10, http.StatusOK)
		time.Sleep(time.Second)
		checkFindings(t, s, 200, `"level":"over"`)
	})
}

// unlistableStore cannot list its consumers while it fails or hangs.
type unlistableStore struct {
	*memory.Store
	fails, hangs atomic.Bool
}

func (u *unlistableStore) Consumers(ctx context.Context, topic string) ([]string, error) {
	for u.hangs.Load() {
		time.Sleep(time.Second)
	}
	if u.fails.Load() {
		return nil, store.Errorf(store.CodeOverloaded, "not now")
	}
	return u.Store.Consumers(ctx, topic)
}

func TestFindingsReportAFailedScan(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, first *server.Server, st *memory.Store) {
		runWorker(t, first, "c", time.Second, 0, 0)
		s, err := server.New(server.Options{StuckAfter: stuckAfter})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Drain()

		checkFindings(t, s, 503, "not-ready")

		engine := &unlistableStore{Store: st}
		s.Serve(engine)
		checkFindings(t, s, 200, "no finding")

		for _, fault := range []*atomic.Bool{&engine.fails, &engine.hangs} {
			fault.Store(true)
			time.Sleep(2 * time.Minute)
			if list := checkFindings(t, s, 503, "could not look"); list.Complete || list.Open != 0 {
				t.Errorf("got complete %t and %d open findings, want an incomplete list with 0",
					list.Complete, list.Open)
			}
			fault.Store(false)
			time.Sleep(stuckAfter)
			checkFindings(t, s, 200, "no finding")
		}
	})
}

func TestFindingsAcceptCacheBustersButNoMisspeltCheck(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		p := findingsProbe{t, s}
		p.request(404, postToU, "1")
		p.wantOpen("unknown-topic")

		for status, queries := range map[int][]string{
			503: {"check=true&uptime_kuma_cachebuster=k3x9", "1790000000&check=1", "check=true&any=thing"},
			200: {"uptime_kuma_cachebuster=k3x9", "1790000000", "_=17", "check=false&v=1790000000"},
			400: {
				"chek=true", "Check=1", "check", "check=ture", "verify=true", "chekc=true&_=17", "_=17?check=true",
				"check%3Dtrue", "check=true?_=17",
			},
		} {
			for _, query := range queries {
				p.request(status, "GET /findings?"+query, "")
			}
		}
	})
}

func TestFindingsAcceptATokenAsPassword(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	l.get("/findings", asBasicPassword(l.root)).wantStatus(200)
	l.get("/findings", asBasicPassword("wrong")).wantProblem("unauthenticated")
	l.get("/findings", asBasicPassword(l.token(t, "sender", "produce"))).wantProblem("forbidden")
}
