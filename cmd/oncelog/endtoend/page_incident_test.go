package endtoend

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// brokenHandler is a push target that refuses all records, with markup in its response, until it is repaired.
type brokenHandler struct {
	mu                sync.Mutex
	repaired          bool
	refused, accepted []string // ids
}

const brokenHandlerResponse = "no customer " + markup + " in the database, so the payment cannot be booked"

func (b *brokenHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if id := r.Header.Get("Webhook-Id"); b.repaired {
		b.accepted = append(b.accepted, id)
	} else {
		b.refused = append(b.refused, id)
		w.WriteHeader(http.StatusUnprocessableEntity)
		fmt.Fprint(w, brokenHandlerResponse)
	}
}

func (b *brokenHandler) repair() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.repaired = true
}

// wantResent waits until the handler has accepted exactly the ids at these indexes of its list of refused ids.
func (b *brokenHandler) wantResent(t *testing.T, indexes ...int) {
	t.Helper()
	eventually(t, func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		var want []string
		for _, i := range indexes {
			want = append(want, b.refused[i])
		}
		if !slices.Equal(b.accepted, want) {
			return fmt.Errorf("the handler has accepted %q, want %q", b.accepted, want)
		}
		return nil
	})
}

// startIncident starts a server with access control, on which the push "shop" has made dead letters of the events
// evt_0, evt_1 and so on in the topic "payments". It opens the page with an admin's token.
func startIncident(t *testing.T, events int, flags ...string) (*serverProcess, *page, *brokenHandler) {
	t.Helper()
	g, handler := newPageServerWithAuth(t, append(flags, "--push-allow", "127.0.0.1")...), &brokenHandler{}
	target := httptest.NewServer(handler)
	t.Cleanup(target.Close)

	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.createTopic("payments-failed", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "standard"})
	g.putPush("payments", "shop", openapi.PushRequest{URL: target.URL, DeadLetterTopic: "payments-failed", MaxAttempts: new(1)})

	sender := newHookSender(t, "standard")
	for i := range events {
		sender.wantStatus(http.StatusOK, g.url+"/hooks/payments", fmt.Sprint("evt_", i), paidOrderJSON, time.Now())
	}

	p := openPage(t, g)
	p.allowFailedRequests.Store(true) // requests without the right token fail
	p.useToken(g.createToken("--scope", "admin", "--name", "anna"))
	return g, p, handler
}

// TestPageResendsAnEvent follows an incident from the amber headline to the green one. The page finds the event, shows
// the handler's response as text, and resends the event.
func TestPageResendsAnEvent(t *testing.T) {
	skipPageTestOnKafka(t, "finds no record by its idempotency key")
	t.Parallel()
	for _, width := range []int64{1440, 390} {
		t.Run(fmt.Sprint(width), func(t *testing.T) {
			g, p, handler := startIncident(t, 1)
			if _, err := g.client.CommitPosition(t.Context(), "payments", "audit", 0,
				openapi.CommitRequest{NextOffset: 1}); err != nil {
				t.Fatal(err)
			}

			checkStep := func(name string) {
				p.wantNoOverflow(name)
				p.saveScreenshot(fmt.Sprintf("incident-%s-%d", name, width))
			}

			p.setViewport(width, 900)
			p.waitForText(`[data-level="attention"] #sentence`, "Dead letters are waiting.")
			p.waitUntil(`document.querySelector('[data-total="deadLetters"]').checkVisibility() && !document.querySelector('[data-total="gaps"]').checkVisibility()`)
			p.waitUntil(`document.querySelector('[data-total="failed"]').checkVisibility()`) // the only attempt has failed
			checkStep("amber")

			p.click(`.urgent a[href="#/topics/payments"]`)
			p.waitForText(`[data-fact="Event id retention"]`, "31 d")
			p.waitForText(`[aria-label="consumers"]`, "a push")
			p.findEvent("evt_0", " arrived on ")
			const shop = `#event-found [data-consumer="shop"]`
			p.waitForText(shop+" .tag.wait", "dead letter")
			p.waitForText(shop+" samp", brokenHandlerResponse)
			p.waitForText(`#event-found [data-consumer="audit"] .tag:not(.good)`, "skipped")
			if found := p.texts("main img, main b, #event-found .good"); len(found) > 0 {
				t.Errorf("got the elements %q, want no markup from the response and no mark of success", found)
			}
			checkStep("story")

			p.clickButton(shop, "Resend")
			p.waitForText("#event-found .note.wait", "has failed again (422)")
			handler.repair()
			p.clickButton(shop, "Resend")
			p.waitForText(shop+" .tag.good", "resent")
			p.waitForText(shop, "Delivered")
			handler.wantResent(t, 0)
			checkStep("resent")

			p.visit("#/", "oncelog")
			p.waitUntil(`document.querySelector("#verdict").dataset.level === "ok"`)
			checkStep("green")
		})
	}
}

func TestPageListsDeadLetters(t *testing.T) {
	g, p, handler := startIncident(t, 4)
	const letters = `[aria-label="Dead letters"]`
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.waitForText("#letters-open", "4 open")
	p.waitForText("#push-state", "has dead letters")
	p.waitForText(letters+" li samp", brokenHandlerResponse)
	p.checkAppearance("letters")

	p.clickButton(letters+" li:first-child", "Dismiss")
	p.waitForText("#letters-open", "3 open")
	p.clickButton(letters, "Dismiss all…")
	p.waitForText("dialog", `Dismiss 3 dead letters of "shop"?`)
	p.clickButton("dialog", "Cancel")
	handler.repair()
	p.clickButton(letters+" li:last-child", "Resend")
	p.waitForText("#letters-open", "2 open")
	p.clickButton(letters, "Resend all")
	p.waitForText("#letters-report", "2 of 2 dead letters were delivered.")
	p.waitForText("#push-state", "up to date")
	handler.wantResent(t, 3, 1, 2)

	p.clickButton("main", "Move…")
	p.waitUntil(`document.querySelector("#move-offset")`)
	eval[bool](p,
		`{ const input = document.querySelector("#move-offset"); input.value = 2; input.dispatchEvent(new Event("input")) }`)
	repeated := wordsForStore("2 records", "the records at 2 offsets")
	p.waitForText("#move-consequence", `The consumer "shop" will receive `+repeated+" again.")
	p.checkAppearance("move")
	p.clickButton("dialog", "Move")
	handler.wantResent(t, 3, 1, 2, 2, 3)

	// Without the admin scope, the page shows neither the target's responses nor the buttons that change anything.
	eval[chromedp.Void](p, `sessionStorage.clear()`)
	p.do(chromedp.Reload())
	p.useToken(g.createToken("--scope", "consume", "--name", "ben"))
	p.visit("#/story/payments/0/0", "evt_0 – oncelog")
	p.waitForText(`[data-consumer="shop"]`, "dismissed")
	shown := eval[[]string](p,
		`[...document.querySelectorAll("main :is(button, samp)")].filter((e) => e.checkVisibility()).map((e) => e.textContent)`)
	if want := []string{"Use another token", "Copy the value"}; !slices.Equal(shown, want) {
		t.Errorf("a reader sees %q, want %q", shown, want)
	}
}

func TestPageDismissesAndErases(t *testing.T) {
	skipPageTestOnKafka(t, "erases no records")
	g, p, _ := startIncident(t, 2)
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.waitForText("#letters-open", "2 open")
	p.clickButton("main", "Dismiss all…")
	p.clickButton("dialog", "Dismiss all")
	p.waitForText("#letters-report", "2 dead letters were dismissed.")

	p.visit("#/topics/payments", "payments – oncelog")
	p.waitUntil(`document.querySelectorAll(".records li").length === 2`)
	p.click(`.records a[href="#/story/payments/0/1"]`)
	p.waitForText(".story .record-value", "paid")
	p.checkAppearance("story")

	expectStored := func(want int) {
		t.Helper()
		if list, err := g.client.Records(t.Context(), "payments", 0, producer.Read{}); err != nil ||
			len(list.Records) != want || list.Records[0].Offset != 0 {
			t.Fatalf("got %+v, %v; want %d records from offset 0", list.Records, err, want)
		}
	}

	p.clickButton("main", "Erase…")
	p.waitForText("dialog", "Its dead letter contains a copy")
	p.saveScreenshot("erase")
	p.clickButton("dialog", "Cancel")
	expectStored(2)

	p.clickButton("main", "Erase…")
	p.clickButton("dialog", "Erase")
	p.waitForText(".story-head", "It has since been erased.")
	p.waitUntil(`!document.querySelector(".story .record-value") && document.querySelector(".story-foot").hidden`)
	expectStored(1)
}

func TestPageShowsClosedTopicsAndOutages(t *testing.T) {
	skipPageTestOnKafka(t, "closes no topics")
	g := newPageServer(t)
	g.createTopic("chat.17", 1, openapi.TopicConfig{ExpireAfterMs: new((24 * time.Hour).Milliseconds())})
	g.newManualProducer("chat.17", 0).mustSend(0, 0, paidOrderJSON)
	if _, err := g.client.CloseTopic(t.Context(), "chat.17"); err != nil {
		t.Fatal(err)
	}

	g.createTopic("pulls", 1, openapi.TopicConfig{})
	g.putSource("pulls", openapi.SourceSettings{Preset: "github"})
	g.restart(false)

	p := openPage(t, g)
	p.waitForText(`[data-level="attention"] #sentence`, "Webhooks may have been missed.")
	p.waitUntil(`["Data size", "Disk used"].every((name) => /^[1-9].*B$/.test(document.querySelector('[data-fact="' + name + '"]').textContent))`)

	p.visit("#/topics", "Topics – oncelog")
	p.waitForText("tbody tr .tag", "closed, expires in 24 h")
	p.checkAppearance("closed-list")
	p.visit("#/topics/chat.17", "chat.17 – oncelog")
	p.waitForText("#topic-end", "It accepts no more records. It expires in 24 h")

	p.visit("#/topics/pulls", "pulls – oncelog")
	p.waitUntil(`document.querySelector(".outages li").checkVisibility()`)
	p.checkAppearance("outages")
}
