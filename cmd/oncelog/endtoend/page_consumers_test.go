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
	g.createTopic("refunds", 1, openapi.TopicConfig{})
	g.createTopic("failed", 1, openapi.TopicConfig{})
	g.appendRecords("refunds", 0, textRecord("a refund"))
	// The consumer has a name that also occurs in the page's example code.
	claimed, err := g.client.Claim(t.Context(), "refunds", "orders", openapi.ClaimRequest{Member: "worker"})
	if err != nil {
		t.Fatal(err)
	}

	giveUp := fmt.Sprintf(`{
		"appends": [{"topic": "failed", "partition": 0, "records": [{"valueText": "a refund", "headers": [
			{"name": "oncelog-origin", "value": "refunds/0/0"}, {"name": "oncelog-error", "value": "KeyError"}]}]}],
		"commits": [{"topic": "refunds", "consumer": "orders", "partition": 0, "nextOffset": 1, "generation": %d}]}`,
		claimed[0].Generation)

	r, err := http.NewRequest(http.MethodPost, g.url+"/transactions", strings.NewReader(giveUp))
	if err != nil {
		t.Fatal(err)
	}
	r.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {"letter"}}
	response, err := http.DefaultClient.Do(r)
	if err != nil || response.StatusCode/100 != 2 {
		t.Fatalf("POST /transactions = %+v, %v; want a 2xx status", response, err)
	}
	response.Body.Close()

	p := openPage(t, g)
	p.visit("#/consumers/refunds/orders", "orders – oncelog")
	p.waitUntil(`document.querySelector('[data-language="Python"]')`)
	p.click(`[data-language="Python"] summary`)

	for _, words := range []string{
		`read_topic("failed")`, `== "orders" and`, `list_dead_letters("refunds", "orders")`, `f"refunds/{`, "handle(letter)",
	} {
		p.waitForText(`[data-language="Python"] pre`, words)
	}
	p.waitForText(`[data-language="TypeScript"] pre`, "`refunds/${item.partition}/")
	p.click(`[data-language="Go"] summary`)
	for _, words := range []string{`ReadTopic("failed"`, `"refunds/%d/%d"`, "handle(ctx", `= "refunds-orders-retry", nil`} {
		p.waitForText(`[data-language="Go"]`, words)
	}
	p.checkAppearance("retry")
}
