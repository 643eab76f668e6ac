package server_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

func TestDeadWorker(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		gateway := newServerOnStore(t, st)
		describe := func(s *server.Server) openapi.Consumer {
			return decodeJSON[openapi.Consumer](t, serveJSON(s, http.MethodGet, "/topics/t/consumers/c", "").Body.String())
		}
		go runWorker(t, s, "c", 3*stuckAfter, 0, 25_000)
		wantNoFindingsFor(t, s, 2*stuckAfter)
		if c, d := describe(s), nextStatus(t, s).Delivery; c.IdleWorkers != 1 || d.Consumers != 1 || d.Behind != 0 || !d.Complete {
			t.Errorf("with an idle worker: %+v, %+v", c, d)
		}
		wantNoFindingsFor(t, s, 3*stuckAfter) // it has died, but nothing waits
		appendRecords(t, s, 300)
		wantNoFindingsFor(t, s, stuckAfter-2*time.Second)
		if c, d := describe(gateway), nextStatus(t, s).Delivery; c.IdleWorkers != 0 || c.WorkerSeenAt == nil ||
			d.Furthest[0].State != openapi.DeliveryUnattended {
			t.Errorf("with a dead worker: %+v, %+v", c, d)
		}
		time.Sleep(stuckAfter / 2)
		wantFindings(t, nextStatus(t, s), "attention", workersStoppedFinding+"300 records wait")
		wantFindings(t, nextStatus(t, gateway), "attention", workersStoppedFinding)
		if metrics := serveJSON(s, http.MethodGet, "/metrics", "").Body.String(); !strings.Contains(metrics,
			`oncelog_consumer_oldest_waiting_seconds{consumer="c",topic="t"} 16`+"\n") {
			t.Errorf("the metrics lack the age:\n%s", metrics)
		}

		s.Drain()
		s = newServerOnStore(t, st)
		wantNoFindingsFor(t, s, stuckAfter-time.Second) // workers need some time to come back
		time.Sleep(stuckAfter / 2)
		wantFindings(t, nextStatus(t, s), "attention", workersStoppedFinding)

		runWorker(t, s, "c", time.Minute, 0, 0)
		time.Sleep(stuckAfter / 2)
		wantFindings(t, nextStatus(t, gateway), "ok")

		serveJSON(s, http.MethodDelete, "/topics/t/consumers/c", "")
		time.Sleep(stuckAfter / 2)
		if settings, _, _ := st.Settings(t.Context()); len(settings) != 0 || nextStatus(t, s).Delivery != nil {
			t.Errorf("the deleted consumer has left %+v", settings)
		}
	}, withStuckAfter)
}

func TestWorkersAreMissedUntilTheyReturnOrAreScheduled(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		gateway := newServerOnStore(t, st)
		for range 3 { // however briefly it runs, and however often it has died
			runWorker(t, s, "c", time.Second, 0, 25_000)
			appendRecords(t, s, 1)
			time.Sleep(40 * stuckAfter)
			wantFindings(t, nextStatus(t, s), "attention", workersStoppedFinding+"1 record has waited")
		}
		setScheduled(t, s, "c", true)
		wantFindings(t, nextStatus(t, s), "ok")
		wantFindings(t, nextStatus(t, gateway), "ok")
		if metrics := serveJSON(gateway, http.MethodGet, "/metrics", "").Body.String(); !strings.Contains(metrics,
			`oncelog_consumer_scheduled{consumer="c",topic="t"} 1`) {
			t.Errorf("the metrics lack the mark:\n%s", metrics)
		}
		setScheduled(t, gateway, "c", false)
		wantFindings(t, nextStatus(t, s), "attention", workersStoppedFinding)

		setScheduled(t, s, "c", true)
		serveJSON(s, http.MethodDelete, "/topics/t/consumers/c", "")
		if runWorker(t, s, "c", time.Second, 0, 0); isScheduled(t, s, "c") || isScheduled(t, gateway, "c") {
			t.Error("a new consumer has inherited the mark")
		}
	}, withStuckAfter)
}

func isScheduled(t *testing.T, s *server.Server, consumer string) bool {
	t.Helper()
	return decodeJSON[openapi.Consumer](t,
		serveJSON(s, http.MethodGet, "/topics/t/consumers/"+consumer, "").Body.String()).Scheduled
}

func TestMarkNeedsAConsumerAndABoolean(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		for body, want := range map[string]int{
			`{"scheduled":true}`: 404, `{}`: 400, `{"scheduled":null}`: 400, `{"scheduled":"yes"}`: 400,
		} {
			if a := serveJSON(s, http.MethodPatch, "/topics/t/consumers/c", body); a.Code != want {
				t.Errorf("%s: %d %s", body, a.Code, a.Body)
			}
		}
		if settings, _, _ := st.Settings(t.Context()); len(settings) != 0 {
			t.Errorf("%+v", settings)
		}
	})
}

func TestRefusedClaimIsNoWorker(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		appendRecords(t, s, 1)
		if _, err := st.Claim(t.Context(), store.Claim{
			Topic: "t", Consumer: "c", Member: "m", Principal: "another", TTL: time.Second,
		}); err != nil {
			t.Fatal(err)
		}

		for range 2 * stuckAfter / time.Second {
			if a := serveJSON(s, http.MethodPost, "/topics/t/consumers/c/claim", `{"member":"m","waitMs":1000}`); a.Code != http.StatusForbidden {
				t.Fatal(a.Code, a.Body)
			}
			time.Sleep(time.Second)
		}
		wantFindings(t, nextStatus(t, s), "attention", workersStoppedFinding)
	}, withStuckAfter)
}

func TestConsumersThatAnOlderReleaseTookForScheduledStaySo(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		s.Drain()
		topic, _ := st.Topic(t.Context(), "t")
		want := map[string]bool{
			"nightly": true, "forward-anna": true, "copy-6f1d0b2a9c3e4d58": true, "steady": false, "copy-editor": false,
		}
		for name := range want {
			if _, err := st.Claim(t.Context(), store.Claim{
				Topic: "t", Consumer: name, Member: "m", TTL: time.Second,
			}); err != nil {
				t.Fatal(err)
			}
		}

		for name, credit := range map[string]int{"nightly": -5000, "steady": 5000} {
			value := fmt.Appendf(nil, `{"until":"2000-01-01T00:00:00Z","creditMs":%d}`, credit)
			if err := st.PutSetting(t.Context(), store.Setting{
				Topic: "t", TopicID: topic.ID, Name: "workers/" + name, Value: value,
			}); err != nil {
				t.Fatal(err)
			}
		}

		restart := func() {
			t.Helper()
			s.Drain()
			s = newServerOnStore(t, st)
			time.Sleep(stuckAfter)
			for name, scheduled := range want {
				if isScheduled(t, s, name) != scheduled {
					t.Errorf("%s: want scheduled to be %t", name, scheduled)
				}
			}
		}

		restart()
		runWorker(t, s, "forward-new", time.Second, 0, 0)
		runWorker(t, s, "nightly", 3*stuckAfter, 0, 25_000)
		setScheduled(t, s, "forward-anna", false)
		want["forward-new"], want["forward-anna"] = false, false
		restart()
	}, withStuckAfter)
}

func TestSlowWorker(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		gateway := newServerOnStore(t, st)
		appendRecords(t, s, 500)
		go runWorker(t, s, "c", 4*stuckAfter, 200*time.Millisecond, 25_000)
		wantNoFindingsFor(t, gateway, stuckAfter-time.Second)
		time.Sleep(2 * stuckAfter)

		for _, s := range []*server.Server{s, gateway} {
			d := nextStatus(t, s)
			wantFindings(t, d, "attention", `consumer-behind The consumer "c" of topic "t" is behind`)
			if c := d.Delivery.Furthest[0]; c.State != openapi.DeliveryActive || *c.LagPerSecond < -5.1 || *c.LagPerSecond > -4.9 {
				t.Errorf("%+v, %v a second", c, *c.LagPerSecond)
			}
		}

		for range 3 * stuckAfter / time.Second { // it dies in the middle
			if d := nextStatus(t, s); d.Level != "attention" {
				t.Errorf("records are overdue, but: %+v", d)
			}
		}

		wantFindings(t, nextStatus(t, s), "attention", workersStoppedFinding)
		wantFindings(t, nextStatus(t, gateway), "attention", workersStoppedFinding)
	}, withStuckAfter)
}

func TestScheduledConsumerIsNoFinding(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		runWorker(t, s, "nightly", time.Second, 0, 0)
		setScheduled(t, s, "nightly", true)
		for range 2 {
			appendRecords(t, s, 100)
			wantNoFindingsFor(t, s, 3*stuckAfter)
			if c := nextStatus(t, s).Delivery.Furthest[0]; c.State != openapi.DeliveryUnattended || !c.Scheduled {
				t.Errorf("%+v", c)
			}
			go runWorker(t, s, "nightly", time.Hour, 200*time.Millisecond, 0)
			wantNoFindingsFor(t, s, 3*stuckAfter)
		}
	}, withStuckAfter)
}
