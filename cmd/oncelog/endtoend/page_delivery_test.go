package endtoend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/store/batch"
)

// respondingPushTarget returns the URL of a push target that responds after a delay, with the status for the record's key.
func respondingPushTarget(t *testing.T, takes time.Duration, status func(key string) int) string {
	t.Helper()
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(takes)
		w.WriteHeader(status(r.Header.Get("Oncelog-Key")))
	}))
	t.Cleanup(target.Close)
	return target.URL
}

// acceptingPushTarget returns the URL of a push target that accepts every record after a delay.
func acceptingPushTarget(t *testing.T, takes time.Duration) string {
	t.Helper()
	return respondingPushTarget(t, takes, alwaysStatus(http.StatusOK))
}

func alwaysStatus(status int) func(string) int { return func(string) int { return status } }

func notFoundForCus7(key string) int {
	if key == "cus_7" {
		return http.StatusNotFound
	}
	return http.StatusOK
}

// startWorker runs a worker of the Go client until stop is called, or the test ends.
func (g *serverProcess) startWorker(topic, name string) (stop func()) {
	return g.runWorker(consumer.Consumer{Topic: topic, Name: name}, "")
}

// runWorker is startWorker for a worker whose handler fails for one key, unless that is empty.
func (g *serverProcess) runWorker(worker consumer.Consumer, failsFor string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		_ = worker.Run(ctx, g.client, func(_ context.Context, records []producer.Stored) error {
			if failsFor != "" && string(records[0].Key) == failsFor {
				return errors.New("no such customer")
			}
			return nil
		})
	})

	stop = func() { cancel(); running.Wait() }
	g.tb.Cleanup(stop)
	return stop
}

// appendEvents appends events of 50 customers.
func (g *serverProcess) appendEvents(topic string, n int) {
	g.tb.Helper()
	g.appendEventsOf(topic, n, func(i int) int { return i % 50 })
}

// appendEventsOf appends n events. The key of event i is that of customer(i).
func (g *serverProcess) appendEventsOf(topic string, n int, customer func(i int) int) {
	g.tb.Helper()
	events := make([]batch.Record, n)
	for i := range events {
		events[i] = jsonRecord(fmt.Sprint("cus_", customer(i)), `{"type":"invoice.paid"}`)
	}
	for part := range slices.Chunk(events, 5000) {
		g.appendRecords(topic, 0, part...)
	}
}

// deliveryRow returns the selector of a consumer's row in the overview.
func deliveryRow(topic, name string) string {
	return fmt.Sprintf(`.delivery tr:has(a[href="#/consumers/%s/%s"])`, topic, name)
}

func TestPageOverviewExplainsDelayedPushes(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1", "--stuck-after", "4s")
	down := httptest.NewServer(nil)
	down.Close()

	limiter := rate.NewLimiter(20, 20)
	limited := func(string) int {
		if limiter.Allow() {
			return http.StatusOK
		}
		return http.StatusTooManyRequests
	}

	p := openPage(t, g)
	for _, c := range []struct {
		topic, url  string
		concurrency int
		events      int
		customer    func(i int) int // nil: one of 50
		headline    string
		wantTexts   []string
		unwanted    string // a regular expression
	}{
		{
			"down", down.URL, 16, 200, nil, "A push's target is not accepting any records.", []string{
				"accepted nothing since", "No records are being delivered",
			}, "cus_|same key|seek",
		},
		{
			"broken", respondingPushTarget(t, 0, alwaysStatus(500)), 16, 200, nil, "A push's target is not accepting any records.",
			[]string{"500 Internal"},
			"cus_|same key|seek",
		},
		{
			"limited", respondingPushTarget(t, 20*time.Millisecond, limited), 16, 4000, nil, "overloaded or rate limiting.",
			[]string{"it accepts about", "push update limited shop --rate"},
			"cus_|seek",
		},
		{
			"refunds", respondingPushTarget(t, 0, notFoundForCus7), 16, 200, nil, "A push is failing for some keys.",
			[]string{`"cus_7" (4 waiting)`, "leaves no copy", "keys failing"},
			"Done in",
		},
		{
			"imports", acceptingPushTarget(t, 200*time.Millisecond), 16, 2000, func(int) int { return 3 },
			"A busy key is slowing down a push.",
			[]string{`"cus_3"`, "will not help"},
			"push update",
		},
		{
			"crowded", respondingPushTarget(t, 0, notFoundForCus7), 16, 22_000, func(i int) int { return 7 + i%2*(1+i%50) },
			"A push has too many pending records.",
			[]string{`"cus_7"`, "all later records"},
			"only later",
		},
		{
			"payments", acceptingPushTarget(t, 200*time.Millisecond), 1, 2000, nil, "A push is behind.", []string{
				"push update payments shop --concurrency 16", "The lag is falling",
			}, "Done in",
		},
	} {
		g.createTopic(c.topic, 1, openapi.TopicConfig{})
		g.putPush(c.topic, "shop", openapi.PushRequest{URL: c.url, Concurrency: &c.concurrency, MaxDelayMs: new(int64(1000))})
		if c.customer == nil {
			g.appendEvents(c.topic, c.events)
		} else {
			g.appendEventsOf(c.topic, c.events, c.customer)
		}

		p.waitForText(".urgent summary", `"shop" of topic "`+c.topic+`"`)
		p.waitForText("#sentence", c.headline)
		p.waitForText(deliveryRow(c.topic, "shop"), "shop")
		for _, text := range c.wantTexts {
			p.waitForMainText(text)
		}
		text := eval[string](p, `document.querySelector("main").innerText`)
		if regexp.MustCompile(c.unwanted).MatchString(text) {
			t.Errorf("%s: want no match for %q in the overview, got:\n%s", c.topic, c.unwanted, text)
		}

		p.checkAppearance("delivery-" + c.topic)
		if c.topic == "refunds" {
			p.click(deliveryRow("refunds", "shop") + " th a")
			p.waitForText("#push-obstacles", `Offset 7 of partition 0 is failing. Its key is "cus_7".`)
			p.waitForText("#push-obstacles", "(404)")
			p.waitUntil(`[...document.querySelectorAll("#push-load dd:not([data-fact='In flight'])")].map((e) => e.textContent).join() === "16,16,1,189"`)
			p.checkAppearance("delivery-failing-push")
			p.visit("#/", "oncelog")
		}
		if c.topic != "payments" {
			g.oncelog("topic", "delete", c.topic)
		}
	}

	g.oncelog("push", "pause", "payments", "shop")
	p.waitForText(deliveryRow("payments", "shop"), "paused")
	p.waitForText("#sentence", "Records are waiting for a paused push.")
	g.oncelog("consumers", "update", "payments", "shop", "--scheduled")
	p.waitForText(`[data-level="ok"] #sentence`, "Nothing lost")
}

func TestPageOverviewShowsWorkerStatus(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1", "--stuck-after", "4s")
	for _, topic := range []string{"refunds", "orders"} {
		g.createTopic(topic, 1, openapi.TopicConfig{})
	}
	g.putPush("refunds", "accounts", openapi.PushRequest{URL: acceptingPushTarget(t, 0)})
	stopWorker := g.startWorker("orders", "ledger")
	g.appendEvents("orders", 20)

	p := openPage(t, g)
	p.waitForText("#delivery-summary", "All 2 consumers are up to date.")
	p.waitForText(`[data-level="ok"] #sentence`, "Nothing lost")
	p.checkAppearance("delivery-healthy")

	p.visit("#/consumers", "Consumers – oncelog")
	p.waitForMainText("1 idle worker")
	p.visit("#/consumers/refunds/accounts", "accounts – oncelog")
	p.waitForMainText("This server has made no delivery attempts")
	if text := eval[string](p, `document.querySelector("main").innerText`); strings.Contains(text, "Recent attempts") {
		t.Errorf("want no heading for recent attempts while there are none, got:\n%s", text)
	}
	p.visit("#/", "oncelog")

	stopWorker()
	g.appendEvents("orders", 300)
	p.waitForText("#sentence", "A consumer has no worker.")
	p.waitForText(".urgent summary", "300 records wait")
	p.waitForText(deliveryRow("orders", "ledger"), "No worker has polled since")
	p.checkAppearance("delivery-dead")

	p.click(".urgent .links > button")
	p.waitForText(`[data-level="ok"] #sentence`, "Nothing lost")
	p.waitForText(deliveryRow("orders", "ledger"), "scheduled")
	p.visit("#/consumers", "Consumers – oncelog")
	p.waitForMainText("worker last seen")
	p.checkAppearance("delivery-consumers")
	p.visit("#/consumers/orders/ledger", "ledger – oncelog")
	p.waitForText("#consumer-schedule", "This consumer is marked as scheduled")
	p.checkAppearance("delivery-scheduled")

	g.oncelog("consumers", "update", "orders", "ledger", "--no-scheduled")
	p.visit("#/", "oncelog")
	p.waitForText("#sentence", "A consumer has no worker.")

	g.runWorker(consumer.Consumer{Topic: "orders", Name: "ledger", Concurrency: 16, RetryDelay: time.Second}, "cus_7")
	p.waitForText("#sentence", "A consumer is stuck.")
	p.waitForText(".urgent details[open]", "finished later records, but not this one")
	p.waitForText(deliveryRow("orders", "ledger"), "stuck")
	p.checkAppearance("delivery-worker-fails")
}
