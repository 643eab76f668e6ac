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
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// markup would show if the page parsed it.
const markup = `<img src=x><b>"bold"/&amp;?#%</b>`

// findEvent types an event id into the search, and waits for words in the answer.
func (p *page) findEvent(id, words string) {
	p.tb.Helper()
	p.search(id)
	p.untilText("#event-found", id+words)
}

func TestPageShowsASource(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "standard", KeyFrom: "body:/" + markup})
	sender := newHookSender(t, "standard")
	hook, body := g.url+"/hooks/payments", fmt.Sprintf(`{"note":%q}`, markup)
	sender.expect(http.StatusOK, hook, "evt_1", paid, time.Now())
	sender.expect(http.StatusOK, hook, markup, body, time.Now())
	sender.expect(http.StatusUnauthorized, hook, "evt_2", paid, time.Now().Add(-time.Hour))
	for range 2 {
		newHookSender(t, "github").expect(http.StatusUnauthorized, hook, "evt_2", paid, time.Now())
	}
	sender.expect(http.StatusNotFound, g.url+"/hooks/paymnets", "evt_2", paid, time.Now())

	p := openPage(t, g)
	p.refusals.Store(true) // of the event that is not there
	p.untilText(`[data-level="attention"] #sentence`, "Webhooks were refused.")
	p.untilText(".urgent", `3 webhooks were refused for topic "payments"`)
	p.untilText(".urgent", "/hooks/paymnets")
	p.looksRight("hook-refused")
	eval[chromedp.Void](p, `document.querySelectorAll(".urgent details").forEach((d) => { d.open = true })`)
	p.click(`.urgent a[href="#/topics/payments"]`)
	p.untilText(".refusals li:first-child", "signed as for the preset github")
	p.untilText(".refusals li:first-child", "2 times")
	p.untilText(".refusals li:last-child", "in the past")
	p.untilText(`[data-fact="Record key"]`, markup)
	p.search("evt_2")
	p.finds("No record contains this text (2 searched).")
	p.untilText("#event-found", "remembers no such event id")
	p.findEvent(markup, " arrived on ")
	p.untilText("#event-found", "at offset 1 of payments/0.")
	p.untilText("#event-found .record-value", body)
	p.looksRight("source")

	if err := g.client.DeleteSource(t.Context(), "payments"); err != nil {
		t.Fatal(err)
	}
	p.until(`document.querySelector('[aria-label="Source"]').hidden`)
}

func TestPageShowsAPush(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	var mended atomic.Bool
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Oncelog-Offset") != "0" && !mended.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	t.Cleanup(target.Close)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.newSender("payments", 0).stored(0, 0, paid, paid, paid)
	g.putPush("payments", "shop", openapi.PushRequest{
		URL: target.URL + "/a-secret-path", Filter: map[string][]string{"key": {"order-*", markup}},
	})

	p := openPage(t, g)
	p.untilText(`[data-level="attention"] #sentence`, "A push is blocked.")
	p.untilText(".urgent", "Offset 1 of partition 0")
	p.untilText(".urgent", "That leaves no copy")
	p.untilText(".urgent .inline-command:has(button) code", "oncelog push resume payments shop")
	p.click(`.urgent a[href="#/consumers/payments/shop"]`)
	p.untilText("#push-state", "blocked")
	p.untilText("#push-obstacles", "Offset 1 blocks partition 0, where 2 records are waiting.")
	p.untilText(`[aria-label="attempts"] tbody tr:first-child`, "500")
	p.untilText(`[aria-label="attempts"] tbody tr:last-child`, "200")
	p.untilText(`[aria-label="Push"]`, fmt.Sprintf(`key is "order-*" or %q`, markup))
	if text := p.text("main"); !strings.Contains(text, target.URL) || strings.Contains(text, "a-secret-path") {
		t.Errorf("the page must show the target's origin, and no more: %s", text)
	}
	p.looksRight("push")

	p.click("#push-pause")
	p.untilText("#push-state", "paused")
	if push, err := g.client.Push(t.Context(), "payments", "shop"); err != nil || !push.Paused {
		t.Fatalf("after a click on Pause: %+v, %v", push, err)
	}
	mended.Store(true)
	p.untilText("#push-pause", "Resume")
	p.click("#push-pause")
	p.untilText("#push-state", "up to date")
	p.until(`document.querySelector("#verdict").dataset.level === "ok"`)
}

func TestPageShowsAWrongSecretKey(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "standard"})
	g.stop()
	if err := os.Remove(filepath.Join(g.data, "secret.key")); err != nil {
		t.Fatal(err)
	}
	g.start()
	p := openPage(t, g)
	p.untilText(`[data-level="attention"] #sentence`, "The secret key does not match.")
	p.untilText(".urgent", `cannot decrypt the source of topic "payments"`)
}

// TestPageFindsEventsWithoutAdmin: the page advises a token with the scope consume, which may not read settings.
func TestPageFindsEventsWithoutAdmin(t *testing.T) {
	testrun.Long(t)
	findChromium(t)
	t.Parallel()
	g := newLockedServer(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "standard"})
	newHookSender(t, "standard").expect(http.StatusOK, g.url+"/hooks/payments", "evt_1", paid, time.Now())
	p := openPage(t, g)
	p.refusals.Store(true)
	p.useToken(g.token("--scope", "consume", "--name", "consume"))
	p.visit("#/topics/payments", "payments – oncelog")
	p.until(`document.querySelector(".needs-admin").checkVisibility()`)
	p.findEvent("evt_1", " arrived on ")
	p.click(".needs-admin button")
	p.useToken(g.token("--scope", "admin", "--name", "admin"))
	p.untilText(`[data-fact="Preset"]`, "standard")
}
