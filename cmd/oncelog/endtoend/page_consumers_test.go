package endtoend

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestPageNamesTheRecordsOfLettersAndAttempts(t *testing.T) {
	skipPageTestOnKafka(t, "erases no records")
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Oncelog-Offset") != "3" {
			http.Error(w, "no customer "+r.Header.Get("Oncelog-Key"), http.StatusUnprocessableEntity)
		}
	}))
	t.Cleanup(target.Close)

	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.createTopic("payments-failed", 1, openapi.TopicConfig{})
	g.appendRecords("payments", 0, jsonRecord("evt_0", `{"type":"invoice.paid"}`),
		jsonRecord("anna", `{"mail":"anna@example.org"}`),
		textRecord(markup), jsonRecord("evt_3", `{"type":"charge.refunded"}`))
	g.putPush("payments", "shop", openapi.PushRequest{URL: target.URL, DeadLetterTopic: "payments-failed", MaxAttempts: new(1)})

	p := openPage(t, g)
	p.allowFailedRequests.Store(true) // the page asks for a trimmed record
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	const letters, attempts = `[aria-label="Open dead letters"] li`, `[aria-label="attempts"] tbody tr`
	waitForTexts := func(selector string, want ...string) {
		t.Helper()
		p.waitUntil(fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent).sort().join("|") === %q`,
			selector, strings.Join(want, "|")))
	}

	waitForTexts(letters+" > a", "anna", "evt_0", "p0 #2")
	waitForTexts(letters+" .record-about", markup, "invoice.paid", `{"mail":"anna@example.org"}`)
	waitForTexts(attempts+".failed a", "anna", "evt_0", "p0 #2")
	waitForTexts(attempts+`:not(.failed) :is(a, [data-column="event"], [data-column="answer"])`, "Delivered (200)",
		"charge.refunded", "evt_3")
	p.checkAppearance("labels")

	if _, err := g.client.Erase(t.Context(), "payments", 0, openapi.EraseRequest{Offsets: []int64{1}}); err != nil {
		t.Fatal(err)
	}
	p.waitUntil(`!document.querySelector("main").textContent.includes("anna")`)
	p.click(letters + ` a[href="#/story/payments/0/1"]`)
	p.waitForText(".story-head", "It has since been erased.")
	if text := p.text("main"); strings.Contains(text, "anna") {
		t.Errorf("the story of the erased record says %q, want no trace of its key or value", text)
	}

	g.oncelog("topic", "trim", "payments", "--partition", "0", "--before", "1")
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	waitForTexts(letters+" > a", "evt_0", "p0 #1", "p0 #2") // evt_0 now comes from the dead letter's copy
}

func TestPageLinksAStuckConsumerToItsRecord(t *testing.T) {
	g := newPageServer(t, "--stuck-after", "1s")
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendRecords("orders", 0, textRecord("fine"), textRecord("poison"))
	if _, err := g.client.CommitPosition(t.Context(), "orders", "mail", 0, openapi.CommitRequest{NextOffset: 1}); err != nil {
		t.Fatal(err)
	}

	claim := func() {
		if _, err := g.client.Claim(t.Context(), "orders", "mail", openapi.ClaimRequest{
			Member: "worker", TTLMs: new(int64(300_000)),
		}); err != nil {
			t.Fatal(err)
		}
	}
	claim()

	p := openPage(t, g)
	const story = `a[href="#/story/orders/0/1"]`
	p.waitUntil(`document.querySelector('.urgent ` + story + `')`)

	p.visit("#/consumers/orders/mail", "mail – oncelog")
	p.waitForText("#consumer-findings", "is stuck at offset 1")
	p.waitForText("#consumer-findings", "no sign of life")
	claim()
	p.waitForText("#consumer-findings .inline-command:not(:has(button))", "oncelog consumers seek") // it lacks its arguments
	p.click("#consumer-findings " + story)
	p.waitForText(".story .record-value", "poison")
}

func TestPageShowsHowToRetryAWorkersLetters(t *testing.T) {
	g := newPageServer(t)
	failOrders(t, g, "orders", 1)
	failOrders(t, g, "-orders", 1)
	p := openPage(t, g)

	// The findings on the overview offer the whole commands for copying.
	for _, command := range []string{
		"oncelog topic create orders-billing-retry --url " + g.url,
		"oncelog dead-letters retry orders billing --to orders-billing-retry --all --url " + g.url,
		"oncelog topic create --url " + g.url + " -- -orders-billing-retry",
		"oncelog dead-letters retry --to=-orders-billing-retry --all --url " + g.url + " -- -orders billing",
	} {
		p.waitUntil(fmt.Sprintf(
			`[...document.querySelectorAll(".inline-command:has(button) code")].some(c => c.textContent === %q)`, command))
	}

	const first, folded = "#letters-retry > .command pre", "#letters-retry details pre"
	for _, c := range []struct{ topic, selector, wantFlag string }{
		{"refunds", first, "--to refunds-billing-retry "},
		{"-refunds", first, "--to=-refunds-billing-retry "},
		{"mail", folded, "--to mail "},
		{"-mail", folded, "--to=-mail "},
		{"stock-billing-retry", first, "--to stock-billing-retry "},
	} {
		failOrders(t, g, c.topic, 1)
		p.visit("#/consumers/"+c.topic+"/billing", "billing – oncelog")
		p.waitForText(c.selector, c.wantFlag)

		for line := range strings.Lines(p.text(c.selector)) {
			g.startCommand(strings.Fields(line)[1:]...).wait(0)
		}
		awaitLettersOfBilling(t, g, c.topic, 0)
	}

	p.visit("#/consumers/orders/billing", "billing – oncelog")
	p.click("#letters-retry summary")
	p.waitForMainText("nobody replays, exports or relays")
	p.checkAppearance("retry")
}
