package endtoend

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestPageNamesRefusedBatchesUntilTheyAreStored(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	s := g.newManualProducer("orders", 0)
	s.mustSend(0, 0, paidOrderJSON)
	for seq := int64(2); seq <= 4; seq++ {
		_, err := s.send(0, seq, paidOrderJSON)
		wantErrorCode(t, err, producer.CodeOutOfOrderSequence)
	}
	s.mustSend(0, 1, paidOrderJSON)

	p := openPage(t, g)
	p.waitForText(".urgent", "sequences 2 to 4 are missing.")
	p.waitForText(".urgent", "Continue at sequence 2.")
	p.waitForText("#sentence", "1 producer needs attention.")

	s.mustSend(0, 2, paidOrderJSON, paidOrderJSON, paidOrderJSON)
	p.waitForMainText("sequence 1. The gap is now closed.")
	p.waitForText("#sentence", "Nothing lost")
}

func TestPageListsAProducerWhoseFirstBatchLeftAGap(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	s := g.newManualProducer("orders", 0)
	_, err := s.send(0, 1, paidOrderJSON)
	wantErrorCode(t, err, producer.CodeOutOfOrderSequence)

	p := openPage(t, g)
	p.visit("#/producers", "Producers – oncelog")
	p.waitForText(fmt.Sprintf(`tr:has([href="#/producers/%d"])`, s.pid), "nothing stored")

	p.fill("#filter-producer", "somebody else")
	p.waitForMainText("There are no producers to show.")
}

func TestPageLinksARetriedLetterToItsRetryTopic(t *testing.T) {
	g := newPageServer(t)
	failOrders(t, g, "orders", 1)
	g.createTopic("orders-billing-retry", 1, openapi.TopicConfig{})
	g.oncelog("dead-letters", "retry", "orders", "billing", "--to", "orders-billing-retry", "--all")
	g.wantOutputContains(0, "story orders --partition 0 --offset 0", `copied to topic "orders-billing-retry"`)

	p := openPage(t, g)
	eval[string](p, `location.hash = "#/story/orders/0/0"`)
	p.waitForText(`[data-consumer="billing"] .tag:not(.good)`, "retried")
	p.waitForMainText("It was copied to the retry topic orders-billing-retry")
	p.wantNoMainText("accepted")

	p.click(`[data-consumer="billing"] a[href="#/topics/orders-billing-retry"]`)
	p.waitForText(`[aria-label="consumers"] [data-column="lag"]`, "1")
}

func TestPageNamesASourcesLettersByEventID(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.createTopic("payments-failed", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "stripe", KeyFrom: "body:/customer"})
	g.putPush("payments", "shop", openapi.PushRequest{
		URL:             respondingPushTarget(t, 0, alwaysStatus(http.StatusUnprocessableEntity)),
		DeadLetterTopic: "payments-failed", MaxAttempts: new(1),
	})
	newHookSender(t, "stripe").wantStatus(http.StatusOK, g.url+"/hooks/payments", "", `{"id":"evt_1","customer":"cus_7"}`, time.Now())

	p := openPage(t, g)
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.waitForText(".cases li > a", "evt_1")
	p.visit("#/story/payments/0/0", "evt_1 – oncelog")
}

// While every record fails, a push tries its newest records first, so its position stays where it is.
func TestPageDoesNotCallAPushStuckThatStoresDeadLetters(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1", "--stuck-after", "10s")
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.createTopic("orders-failed", 1, openapi.TopicConfig{})
	g.appendEventsOf("orders", 500, func(i int) int { return i })
	g.putPush("orders", "shop", openapi.PushRequest{
		URL:             respondingPushTarget(t, 0, alwaysStatus(http.StatusUnprocessableEntity)),
		DeadLetterTopic: "orders-failed", MaxAttempts: new(1), Concurrency: new(4),
	})

	p := openPage(t, g)
	p.waitForText(deliveryRow("orders", "shop"), "target failing")
	before := g.countRecords("orders-failed", 1)
	eventually(t, func() error { // the push makes one attempt a second, so these take longer than --stuck-after
		return errorUnless(g.countRecords("orders-failed", 1) > before+12, "the push has stored too few dead letters")
	})

	p.waitForText(".urgent", "becomes a dead letter")
	if text := p.text("main"); strings.Contains(text, "is stuck") || strings.Contains(text, "gateways") {
		t.Errorf("the overview says %q, want nothing about a stuck consumer or other gateways", text)
	}
}

// The demo's billing commits every four seconds, so its lag rises and falls with every scan.
func TestPageGivesASteadyOutlookInTheDemo(t *testing.T) {
	testrun.Long(t)
	testenv.FindChromium(t)
	t.Parallel()
	_, url, _ := startDemo(t, "127.0.0.1:0", t.TempDir())
	p := openPage(t, &serverProcess{url: url})

	eval[bool](p, fmt.Sprintf(`{
		window.lags = [];
		window.states = [];
		new MutationObserver(() => {
			const cell = (name) => document.querySelector(%q)?.querySelector("[data-column=" + name + "]").textContent;
			if (cell("lag") === undefined || cell("lag") === lags.at(-1)) return;
			lags.push(cell("lag"));
			if (cell("state") !== states.at(-1)) states.push(cell("state"));
		}).observe(document.querySelector("main"), { subtree: true, childList: true });
		true;
	}`, deliveryRow("orders", "billing")))
	for scans := range 20 {
		p.waitUntil(fmt.Sprint("lags.length > ", scans))
	}

	// The lag is first measured, then grows to its usual level, and then stays there.
	if states := eval[[]string](p, `states`); len(states) > 5 {
		t.Errorf("billing has had the states %q, want few changes", states)
	}
}

func TestPageForgetsTheRecordsOfADeletedTopic(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendTexts("orders", "order 0", "order 1")
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)

	for i, hash := range []string{"#/topics/orders/0", "#/topics/orders/0?q=order", "#/story/orders/0/1"} {
		eval[string](p, fmt.Sprintf(`location.hash = %q`, hash))
		p.waitUntil(`document.querySelector(".record-value") && !document.querySelector("[data-unsure]")`)

		// The page's requests wait, so that it never sees the time without a topic.
		eval[bool](p, `{
			const real = fetch, recreated = new Promise((resolve) => { window.resume = resolve; });
			window.fetch = (...request) => recreated.then(() => real(...request));
			true;
		}`)
		must(t, g.client.DeleteTopic(t.Context(), "orders"))
		g.createTopic("orders", 1, openapi.TopicConfig{})
		text := fmt.Sprint("order of topic ", i)
		g.appendTexts("orders", text, text, text)
		eval[bool](p, `resume(), true`)

		p.waitUntil(fmt.Sprintf(`[...new Set([...document.querySelectorAll(".record-value")].map((e) => e.textContent))].join() === %q`, text))
	}
}

func TestPageTryItWithLargeInput(t *testing.T) {
	g := newPageServer(t)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.visit("#/try", "Try it – oncelog")

	p.fill("textarea", strings.Repeat("a line\n", 1200))
	p.click("#try-again")
	p.waitForText("#outcome", "ended up with 1,200 records")

	eval[bool](p, `document.querySelector("textarea").value = "x".repeat(1_200_000), true`)
	p.click("#try-again")
	p.waitForText("#outcome", "The example has stopped at a response that it does not expect.")
	p.waitForText("#outcome", "ended up with 0 records")
	p.waitForText(".answer .sent", "more characters)")
	p.waitForText(".answer .received", "too-large")
}

func TestPageTryItLeavesOnlyATopicThatExpires(t *testing.T) {
	skipPageTestOnKafka(t, "expires no topics")
	g := newPageServer(t)
	p := openPage(t, g)
	p.visit("#/try", "Try it – oncelog")

	eval[bool](p, `{
		const real = fetch;
		window.fetch = (url, options) => (options.method === "DELETE" ? new Promise(() => { window.left = url; }) : real(url, options));
		true;
	}`)
	p.click("#try-key")
	p.waitUntil(`window.left`)

	if topic := fetchText(eval[string](p, `left`)); !strings.Contains(topic, `"expiresAt"`) {
		t.Errorf("the temporary topic is %s, want one that expires", topic)
	}
}
