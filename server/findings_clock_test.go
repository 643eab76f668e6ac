package server_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/observe"
)

// serveWithClock serves a data directory during run, on a machine whose clock is off by skew.
func serveWithClock(t *testing.T, dir string, skew time.Duration, run func(findingsProbe)) {
	t.Helper()
	log, now := slog.New(slog.DiscardHandler), func() time.Time { return time.Now().Add(skew) }
	st, err := bolt.Open(dir, bolt.Options{Now: now, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := st.Close(); err != nil {
			t.Error(err)
		}
	}()

	s, err := server.New(server.Options{Now: now, StuckAfter: stuckAfter, DurableStreams: true})
	if err != nil {
		t.Fatal(err)
	}

	s.Serve(observe.New(st, log, ""))
	defer s.Drain()
	run(findingsProbe{t, s})
}

// If the store's clock is ahead of the machine's, the server reports that, and still reports stopped workers and
// sequence gaps.
func TestAlarmsWorkAfterAStartWithTheClockAhead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		serveWithClock(t, dir, 1000*24*time.Hour, func(p findingsProbe) {
			p.request(201, "PUT /topics/t", "")
			runWorker(t, p.s, "c", 3*stuckAfter, 0, 25_000) // long enough to store when a worker was seen
			p.wantOpen("")
		})

		serveWithClock(t, dir, 0, func(p findingsProbe) {
			appendRecords(t, p.s, 1)
			if f := p.wantOpen("clock-ahead")[0]; !strings.Contains(f.Sentence, "1,000 days ahead") {
				t.Errorf("sentence = %q, want it to say 1,000 days ahead", f.Sentence)
			}

			time.Sleep(98 * time.Second)
			c := decodeJSON[openapi.Consumer](t, serveJSON(p.s, http.MethodGet, "/topics/t/consumers/c", "").Body.String())
			if waited := time.Since(mustParseTime(*c.OldestWaitingAt)).Round(time.Second); waited != 90*time.Second {
				t.Errorf("the record has waited %v, want 90s, which is 100s on a clock that runs 10%% slower", waited)
			}

			appendTo(t, p.s, 0, newPID(t, p.s), 0, farAhead, 1, http.StatusConflict)
			p.wantOpen("workers-stopped out-of-order-sequence clock-ahead")

			p.request(204, "DELETE /topics/t", "")
			p.request(201, "PUT /topics/t", "")
			time.Sleep(stuckAfter) // Findings about consumers change only with the next scan.
			p.wantOpen("clock-ahead")
		})
	})
}

func TestClockFindingEndsAsTheMachineCatchesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		serveWithClock(t, dir, 5*time.Minute+10*time.Second, func(p findingsProbe) { p.request(201, "PUT /topics/t", "") })
		serveWithClock(t, dir, 0, func(p findingsProbe) {
			time.Sleep(90 * time.Second)
			p.wantOpen("clock-ahead")
			time.Sleep(10 * time.Second)
			p.wantOpen("")
		})
	})
}

func TestReadsRenewAStreamWhileTheClockIsAhead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		serveWithClock(t, dir, time.Hour, func(p findingsProbe) { p.request(201, "PUT /topics/t", "") })
		serveWithClock(t, dir, 0, func(p findingsProbe) {
			p.request(201, "PUT /v1/stream/chat", "", "Stream-TTL: 10")
			for range 10 {
				time.Sleep(5 * time.Second)
				p.request(200, "GET /v1/stream/chat?offset=-1", "")
			}
		})
	})
}
