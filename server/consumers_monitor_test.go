package server_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// If a consumer's worker has died, the status page shows a warning.
func TestDeadWorker(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		gateway := newServerOnStore(t, st)
		describe := func(s *server.Server) openapi.Consumer {
			return decodeJSON[openapi.Consumer](t, serveJSON(s, http.MethodGet, "/topics/t/consumers/c", "").Body.String())
		}

		go runWorker(t, s, "c", 3*stuckAfter, 0, 25_000)
		wantNoFindingsFor(t, s, 2*stuckAfter)
		if c := describe(s); c.IdleWorkers != 1 {
			t.Errorf("with an idle worker: consumer = %+v, want 1 idle worker", c)
		}
		if d := nextStatus(t, s).Delivery; d.Consumers != 1 || d.Behind != 0 || !d.Complete {
			t.Errorf("with an idle worker: delivery = %+v, want a complete scan of 1 consumer that is not behind", d)
		}

		wantNoFindingsFor(t, s, 3*stuckAfter) // The worker has died, but no records are waiting.
		appendRecords(t, s, 300)
		wantNoFindingsFor(t, s, stuckAfter-2*time.Second)
		if c := describe(gateway); c.IdleWorkers != 0 || c.WorkerSeenAt == nil {
			t.Errorf("with a dead worker: consumer = %+v, want no idle worker, but workerSeenAt", c)
		}
		if d := nextStatus(t, s).Delivery; d.Furthest[0].State != openapi.DeliveryUnattended {
			t.Errorf("with a dead worker: delivery = %+v, want an unattended consumer", d)
		}

		time.Sleep(stuckAfter / 2)
		wantFindings(t, nextStatus(t, s), "attention", workersStoppedFinding+"300 records wait")
		wantFindings(t, nextStatus(t, gateway), "attention", workersStoppedFinding)
		if metrics := serveJSON(s, http.MethodGet, "/metrics", "").Body.String(); !strings.Contains(metrics,
			`oncelog_consumer_oldest_waiting_seconds{consumer="c",topic="t"} 16`+"\n") {
			t.Errorf("want an oldest waiting record of 16 seconds in the metrics:\n%s", metrics)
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
		if settings, _, _ := st.Settings(t.Context()); len(settings) != 0 {
			t.Errorf("settings = %+v, want none after the consumer is deleted", settings)
		}
		if d := nextStatus(t, s).Delivery; d != nil {
			t.Errorf("delivery = %+v, want none after the consumer is deleted", d)
		}
	}, withStuckAfter)
}

func TestWorkersAreMissedUntilTheyReturnOrAreScheduled(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		gateway := newServerOnStore(t, st)
		for range 3 { // The finding appears however briefly the worker ran, and however often it has died.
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
			t.Errorf("want the consumer to be scheduled in the metrics:\n%s", metrics)
		}

		setScheduled(t, gateway, "c", false)
		wantFindings(t, nextStatus(t, s), "attention", workersStoppedFinding)

		setScheduled(t, s, "c", true)
		serveJSON(s, http.MethodDelete, "/topics/t/consumers/c", "")
		runWorker(t, s, "c", time.Second, 0, 0)
		if isScheduled(t, s, "c") || isScheduled(t, gateway, "c") {
			t.Error("the new consumer is scheduled, want it not to inherit that from the deleted one")
		}
	}, withStuckAfter)
}

func isScheduled(t *testing.T, s *server.Server, consumer string) bool {
	t.Helper()
	return decodeJSON[openapi.Consumer](t,
		serveJSON(s, http.MethodGet, "/topics/t/consumers/"+consumer, "").Body.String()).Scheduled
}

func TestSchedulingNeedsAConsumerAndABoolean(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		for body, want := range map[string]int{
			`{"scheduled":true}`: 404, `{}`: 400, `{"scheduled":null}`: 400, `{"scheduled":"yes"}`: 400,
		} {
			if a := serveJSON(s, http.MethodPatch, "/topics/t/consumers/c", body); a.Code != want {
				t.Errorf("%s: status = %d, want %d: %s", body, a.Code, want, a.Body)
			}
		}
		if settings, _, _ := st.Settings(t.Context()); len(settings) != 0 {
			t.Errorf("settings = %+v, want none after refused requests", settings)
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
			a := serveJSON(s, http.MethodPost, "/topics/t/consumers/c/claim", `{"member":"m","waitMs":1000}`)
			if a.Code != http.StatusForbidden {
				t.Fatalf("status = %d, want 403: %s", a.Code, a.Body)
			}
			time.Sleep(time.Second)
		}
		wantFindings(t, nextStatus(t, s), "attention", workersStoppedFinding)
	}, withStuckAfter)
}

// Release 0.7 stored a negative creditMs for a scheduled job, in the setting that has its worker's last-seen time.
func TestScheduledConsumerOfRelease07CanBeMarkedAgain(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
		s.Drain()
		topic, _ := st.Topic(t.Context(), "t")
		if _, err := st.Claim(t.Context(), store.Claim{Topic: "t", Consumer: "c", Member: "m", TTL: time.Second}); err != nil {
			t.Fatal(err)
		}
		if err := st.PutSetting(t.Context(), store.Setting{
			Topic: "t", TopicID: topic.ID, Name: "workers/c", Value: []byte(`{"until":"2000-01-01T00:00:00Z","creditMs":-5000}`),
		}); err != nil {
			t.Fatal(err)
		}

		s = newServerOnStore(t, st)
		appendRecords(t, s, 1)
		time.Sleep(2 * stuckAfter)
		described := serveJSON(s, http.MethodGet, "/topics/t/consumers/c", "").Body.String()
		if !strings.Contains(described, `"workerSeenAt":"2000-01-01T00:00:00`) {
			t.Errorf("consumer = %s, want the stored time of its last worker", described)
		}
		wantFindings(t, nextStatus(t, s), "attention", workersStoppedFinding)

		setScheduled(t, s, "c", true)
		wantFindings(t, nextStatus(t, s), "ok")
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
			c := d.Delivery.Furthest[0]
			if c.State != openapi.DeliveryActive {
				t.Errorf("consumer = %+v, want it to be active", c)
			}
			if *c.LagPerSecond < -5.1 || *c.LagPerSecond > -4.9 {
				t.Errorf("lagPerSecond = %v, want about -5", *c.LagPerSecond)
			}
		}

		for range 3 * stuckAfter / time.Second { // The worker dies during this loop.
			if d := nextStatus(t, s); d.Level != "attention" {
				t.Errorf("status = %+v, want the level attention while records are overdue", d)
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
				t.Errorf("consumer = %+v, want it to be unattended and scheduled", c)
			}
			go runWorker(t, s, "nightly", time.Hour, 200*time.Millisecond, 0)
			wantNoFindingsFor(t, s, 3*stuckAfter)
		}
	}, withStuckAfter)
}
