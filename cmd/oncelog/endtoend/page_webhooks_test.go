package endtoend

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// findEvent searches for an event id, and waits until the result has that id followed by words.
func (p *page) findEvent(id, words string) {
	p.tb.Helper()
	p.search(id)
	p.waitForText("#event-found", id+words)
}

func TestPageShowsASource(t *testing.T) {
	skipPageTestOnKafka(t, "finds no record by its idempotency key")
	g := newPageServer(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "standard", KeyFrom: "body:/" + markup})
	sender := newHookSender(t, "standard")
	hook, body := g.url+"/hooks/payments", fmt.Sprintf(`{"note":%q}`, markup)
	sender.wantStatus(http.StatusOK, hook, "evt_1", paidOrderJSON, time.Now())
	sender.wantStatus(http.StatusOK, hook, markup, body, time.Now())
	sender.wantStatus(http.StatusUnauthorized, hook, "evt_2", paidOrderJSON, time.Now().Add(-time.Hour))
	for range 2 {
		newHookSender(t, "github").wantStatus(http.StatusUnauthorized, hook, "evt_2", paidOrderJSON, time.Now())
	}
	sender.wantStatus(http.StatusNotFound, g.url+"/hooks/paymnets", "evt_2", paidOrderJSON, time.Now())

	p := openPage(t, g)
	p.allowFailedRequests.Store(true) // the page looks up an event that does not exist
	p.waitForText(`[data-level="attention"] #sentence`, "Webhooks were refused.")
	p.waitForText(".urgent", `3 webhooks were refused for topic "payments"`)
	p.waitForText(".urgent", "/hooks/paymnets")
	p.checkAppearance("hook-refused")
	eval[chromedp.Void](p, `document.querySelectorAll(".urgent details").forEach((d) => { d.open = true })`)
	p.click(`.urgent a[href="#/topics/payments"]`)
	p.waitForText(".refusals li:first-child", "signed as for the preset github")
	p.waitForText(".refusals li:first-child", "2 times")
	p.waitForText(".refusals li:last-child", "in the past")
	p.waitForText(`[data-fact="Record key"]`, markup)

	p.search("evt_2")
	p.wantSearchResults("No record contains this text (2 searched).")
	p.waitForText("#event-found", "remembers no such event id")
	p.findEvent(markup, " arrived on ")
	p.waitForText("#event-found", "at offset 1 of payments/0.")
	p.waitForText("#event-found .record-value", body)
	p.checkAppearance("source")

	if err := g.client.DeleteSource(t.Context(), "payments"); err != nil {
		t.Fatal(err)
	}
	p.waitUntil(`document.querySelector('[aria-label="Source"]').hidden`)
}

func TestPageShowsAPush(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	var repaired atomic.Bool
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Oncelog-Offset") != "0" && !repaired.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(target.Close)

	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.newManualProducer("payments", 0).mustSend(0, 0, paidOrderJSON, paidOrderJSON, paidOrderJSON)
	g.putPush("payments", "shop", openapi.PushRequest{
		URL: target.URL + "/a-secret-path", Filter: map[string][]string{"key": {"order-*", markup}},
	})

	p := openPage(t, g)
	p.waitForText(`[data-level="attention"] #sentence`, "A push is blocked.")
	p.waitForText(".urgent", "Offset 1 of partition 0")
	p.waitForText(".urgent", "That leaves no copy")
	p.waitForText(".urgent .inline-command:has(button) code", "oncelog push resume payments shop")
	p.click(`.urgent a[href="#/consumers/payments/shop"]`)
	p.waitForText("#push-state", "blocked")
	p.waitForText("#push-obstacles", "Offset 1 blocks partition 0, where 2 "+wordsForStore("records", "offsets")+" are waiting.")
	p.waitForText(`[aria-label="attempts"] tbody tr:first-child`, "500")
	p.waitForText(`[aria-label="attempts"] tbody tr:last-child`, "200")
	p.waitForText(`[aria-label="Push"]`, fmt.Sprintf(`key is "order-*" or %q`, markup))
	if text := p.text("main"); !strings.Contains(text, target.URL) || strings.Contains(text, "a-secret-path") {
		t.Errorf("the page says %q, want the target's origin without its path", text)
	}
	p.checkAppearance("push")

	p.click("#push-pause")
	p.waitForText("#push-state", "paused")
	if push, err := g.client.Push(t.Context(), "payments", "shop"); err != nil || !push.Paused {
		t.Fatalf("after a click on Pause, Push = %+v, %v; want it paused", push, err)
	}

	repaired.Store(true)
	p.waitForText("#push-pause", "Resume")
	p.click("#push-pause")
	p.waitForText("#push-state", "up to date")
	p.waitUntil(`document.querySelector("#verdict").dataset.level === "ok"`)
}

func TestPageShowsAWrongSecretKey(t *testing.T) {
	skipPageTestUnlessStandalone(t)
	g := newPageServer(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "standard"})

	g.stop()
	if err := os.Remove(filepath.Join(g.data, "secret.key")); err != nil {
		t.Fatal(err)
	}
	g.start()

	p := openPage(t, g)
	p.waitForText(`[data-level="attention"] #sentence`, "The secret key does not match.")
	p.waitForText(".urgent", `cannot decrypt the source of topic "payments"`)
}

// TestPageFindsEventsWithoutAdmin: the page advises a token with the scope consume, which may not read settings.
func TestPageFindsEventsWithoutAdmin(t *testing.T) {
	testrun.Long(t)
	testenv.FindChromium(t)
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "standard"})
	newHookSender(t, "standard").wantStatus(http.StatusOK, g.url+"/hooks/payments", "evt_1", paidOrderJSON, time.Now())

	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.useToken(g.createToken("--scope", "consume", "--name", "consume"))
	p.visit("#/topics/payments", "payments – oncelog")
	p.waitUntil(`document.querySelector(".needs-admin").checkVisibility()`)
	p.findEvent("evt_1", " arrived on ")

	p.click(".needs-admin button")
	p.useToken(g.createToken("--scope", "admin", "--name", "admin"))
	p.waitForText(`[data-fact="Preset"]`, "standard")
}

func TestPageListsLateSignaturesInOneRow(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "standard"})
	sendLate := func(age time.Duration) {
		newHookSender(t, "standard").wantStatus(http.StatusUnauthorized, g.url+"/hooks/payments", "evt", paidOrderJSON, time.Now().Add(-age))
	}
	sendLate(10 * time.Minute)
	sendLate(time.Hour)

	p := openPage(t, g)
	p.visit("#/topics/payments", "payments – oncelog")
	p.waitForText(".refusals", "2 times")

	sendLate(3 * time.Hour)
	p.waitForText(".refusals", "3 times")
	if rows := p.texts(".refusals li"); len(rows) != 1 || !strings.Contains(rows[0], "its time is 3h") {
		t.Errorf("got the rows %q, want one with the newest age", rows)
	}
}

func TestPageListsNoOutageFromBeforeASourceExisted(t *testing.T) {
	skipPageTestOnKafka(t, "records no outages")
	g := newPageServer(t)
	g.createTopic("commits", 1, openapi.TopicConfig{})
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.putSource("commits", openapi.SourceSettings{Preset: "github"})
	g.restart(false)

	p := openPage(t, g)
	p.visit("#/topics/commits", "commits – oncelog")
	p.waitForMainText("Have the sender redeliver its events.")

	g.putSource("payments", openapi.SourceSettings{Preset: "github"})
	p.visit("#/topics/payments", "payments – oncelog")
	p.waitForText(`[data-fact="Preset"]`, "github")
	p.wantNoMainText("redeliver")
	p.wantNoMainText("turned away")
}

func TestPageSaysWhichRefusedWebhooksNoFindingCounts(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "standard"})
	hook := g.url + "/hooks/payments"
	for range 2 {
		newHookSender(t, "github").wantStatus(http.StatusUnauthorized, hook, "evt_1", paidOrderJSON, time.Now())
	}
	unsigned, err := http.Post(hook, "application/json", strings.NewReader(paidOrderJSON))
	must(t, err)
	unsigned.Body.Close()

	p := openPage(t, g)
	p.visit("#/topics/payments", "payments – oncelog")

	p.waitForMainText(`2 webhooks were refused for topic "payments"`)
	p.waitForText(".refusals li:first-child", "no finding counts it")
	if signed := p.text(".refusals li:last-child"); !strings.Contains(signed, "2 times") || strings.Contains(signed, "no finding") {
		t.Errorf("the signed webhooks are listed as %q, want 2 that are counted", signed)
	}
	p.checkAppearance("source-unsigned")
}
