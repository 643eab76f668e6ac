package endtoend

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// reloadWith reloads the page, and runs a script before the page's own.
func (p *page) reloadWith(script string) {
	p.tb.Helper()
	params := cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: script}
	if _, err := chromedp.Call(p.ctx, cdppage.AddScriptToEvaluateOnNewDocument, params); err != nil {
		p.tb.Fatal(err)
	}
	p.do(chromedp.Reload())
}

// fastTimers makes the page's timeouts and pauses five times shorter.
const fastTimers = `{ const original = setTimeout; window.setTimeout = (f, ms = 0) => original(f, ms / 5); }`

// setWindowState minimizes or restores the page's window. A minimized page is hidden, like a background tab.
func (p *page) setWindowState(state cdpbrowser.WindowState) {
	p.tb.Helper()
	window, err := chromedp.Call(p.ctx, cdpbrowser.GetWindowForTarget, cdpbrowser.GetWindowForTargetParams{})
	if err == nil {
		params := cdpbrowser.SetWindowBoundsParams{WindowID: window.WindowID, Bounds: &cdpbrowser.Bounds{WindowState: state}}
		_, err = chromedp.Call(p.ctx, cdpbrowser.SetWindowBounds, params)
	}
	if err != nil {
		p.tb.Fatal(err)
	}
}

func TestPageNoticesAFrozenServer(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.newManualProducer("orders", 0).mustSend(0, 0, paidOrderJSON)

	p := openPage(t, g)
	p.reloadWith(fastTimers)
	p.waitUntil(`document.body.innerText.includes("No recent events.")`)

	g.freeze()
	defer g.thaw()
	p.waitForText("#sentence", "The server is not responding.")
	p.waitForText("#live", "no response")
	p.waitUntil(`document.title === "✕ oncelog" && !document.body.innerText.includes("No recent events.")`)
	p.saveScreenshot("frozen")
	p.visit("#/topics", "Topics – oncelog")
	p.waitForText("main .lost", "The server is not responding.")

	g.thaw()
	p.waitForText("#live", "live")
	p.waitForText("main", "orders")
}

// In a background tab, the page holds no event stream open, and still keeps its title up to date.
func TestPagePollsWhileHidden(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})

	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.reloadWith(fastTimers)
	p.waitForText(`[data-fact="SSE connections"]`, "1")

	p.setWindowState(cdpbrowser.WindowStateMinimized)
	p.waitUntil(`document.hidden`)
	p.waitForText(`[data-fact="SSE connections"]`, "0")
	g.newManualProducer("orders", 0).wantRefused(producer.CodeOutOfOrderSequence, 0, 100_000, paidOrderJSON)
	p.waitUntil(`document.title === "(1) oncelog"`)

	g.kill()
	p.waitUntil(`document.title === "✕ oncelog"`)

	g.start()
	p.setWindowState(cdpbrowser.WindowStateNormal)
	p.waitForText("#live", "live")
	p.waitForText(`[data-fact="SSE connections"]`, "1")
}

// The title is all that can be seen of a background tab, so it also counts the findings about consumers.
func TestPageTitleCountsDeadLetters(t *testing.T) {
	_, p, _ := startIncident(t, 1)
	p.waitForText("#sentence", "Dead letters are waiting.")
	p.waitUntil(`/^\(\d+\) oncelog$/.test(document.title)`)
}

// A browser that blocks cookies throws as soon as a script names either kind of storage.
func TestPageWithStorageBlocked(t *testing.T) {
	testrun.Long(t)
	testenv.FindChromium(t)
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)

	p.reloadWith(`for (const area of ["localStorage", "sessionStorage"]) {
		Object.defineProperty(window, area, { get() { throw new DOMException("Access is denied", "SecurityError"); } });
	}`)
	p.useToken(g.createToken("--scope", "consume", "--name", "screen"))

	s := g.newManualProducer("orders", 0)
	s.mustSend(0, 0, `1`)
	if _, err := s.send(0, 0, `2`); err == nil {
		t.Fatal("a reused sequence was accepted")
	}

	p.waitForText(".urgent", "reused sequence 0")
	p.click(".urgent .links button")
	p.waitForText(`[data-level="seen"]`, "reused sequence 0")
}

func TestPageShowsNothingBeforeTheFirstResponse(t *testing.T) {
	g := newPageServer(t)
	target, err := url.Parse(g.url)
	must(t, err)
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.ErrorLog = log.New(io.Discard, "", 0)
	var reachable atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if reachable.Load() || r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, "/static/") {
			forward.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(http.StatusBadGateway)
	}))
	t.Cleanup(front.Close)
	t.Cleanup(front.CloseClientConnections) // Close would wait for the event stream.

	p := openPage(t, &serverProcess{url: front.URL})
	p.allowFailedRequests.Store(true)

	p.waitForText("#sentence", "The server is not responding.")
	p.saveScreenshot("unreachable")
	if got := eval[string](p, `document.querySelector("main").innerText.trim()`); got != "Overview" {
		t.Errorf("without any data, the page shows %q, want only the heading Overview", got)
	}
	for _, hash := range []string{
		"topics", "topics/t", "topics/t/0", "producers", "producers/0", "consumers", "consumers/t/c", "story/t/0/0",
	} {
		eval[chromedp.Void](p, `document.querySelector("main").replaceChildren(); location.hash = "#/`+hash+`"`)
		p.waitForText("main .lost", "The server is not responding.")
		if eval[bool](p,
			`[...document.querySelectorAll("main button")].some((b) => b.checkVisibility() && b.textContent === "")`) {
			t.Errorf("%s shows an empty button", hash)
		}
	}

	reachable.Store(true)
	p.visit("#/", "oncelog")
	p.waitForText("#sentence", "Ready.")
	p.waitUntil(`document.querySelector('[aria-label="The server"]').checkVisibility()`)
}

func TestPageNavigationAt320Pixels(t *testing.T) {
	p := openPage(t, newPageServer(t))
	p.setViewport(320, 640)
	p.waitForText("#sentence", "Ready.")

	crowded := eval[[]string](p, `document.fonts.ready.then(() => [...document.querySelectorAll(".page-nav a + a")].filter((link) => {
		const [left, right] = [link.previousElementSibling, link].map((a) => a.getBoundingClientRect());
		return left.top === right.top && right.left - left.right < 6;
	}).map((link) => link.textContent))`)
	if len(crowded) > 0 {
		t.Errorf("%q are too close to the link before them", crowded)
	}
	p.wantNoOverflow("overview")
	p.saveScreenshot("overview-320")
}
