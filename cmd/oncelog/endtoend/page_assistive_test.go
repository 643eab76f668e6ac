package endtoend

import (
	"fmt"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/oncelog/oncelog/openapi"
)

// recordAnnouncements collects what a screen reader would say from now on in window.said: the text of each live
// region that changes.
func (p *page) recordAnnouncements() {
	p.tb.Helper()
	eval[chromedp.Void](p, `{
		window.said = [];
		const regionOf = (node) => (node instanceof Element ? node : node.parentElement)?.closest("[role=status], [role=alert], [aria-live]");
		new MutationObserver((changes) => {
			const regions = new Set(changes.flatMap((change) => [change.target, ...change.addedNodes]).map(regionOf));
			said.push(...[...regions].map((region) => region?.textContent).filter(Boolean));
		}).observe(document.body, { subtree: true, childList: true, characterData: true });
	}`)
}

// pressEnterOn moves the focus to the visible button with a name inside an element, and presses Enter.
func (p *page) pressEnterOn(within, name string) {
	p.tb.Helper()
	p.waitUntil(fmt.Sprintf(`([...document.querySelectorAll(%q)].find((b) => b.textContent === %q && b.checkVisibility()).focus(), true)`, within+" button", name))
	p.do(chromedp.KeyEvent(kb.Enter))
}

// TestPageAnnouncesOnlyChangesOfState: a screen reader is told when appends begin to be refused and when the
// server goes away, but not of each further refusal or failed request.
func TestPageAnnouncesOnlyChangesOfState(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.newManualProducer("orders", 0).mustSend(0, 0, paidOrderJSON)

	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.visit("#/topics/orders", "orders – oncelog")
	p.waitForText("#sentence", "Nothing lost")
	p.waitUntil(`document.querySelector(".records li")`)
	p.recordAnnouncements()

	for _, sentence := range []string{"1 append was refused.", "2 appends were refused.", "3 appends were refused."} {
		eval[int](p, `fetch("topics/odrers/records", { method: "POST", body: "1" }).then((r) => r.status)`)
		p.waitForText("#sentence", sentence)
	}
	if said := eval[[]string](p, `said`); len(said) == 0 || said[0] != "1 append was refused." ||
		slices.Contains(said, "3 appends were refused.") {
		t.Errorf("a screen reader says %q, want the first refusal first, and not the third", said)
	}

	g.kill()
	p.waitForText("#sentence", "The server is not responding.")
	p.waitUntil(`said.includes("The server is not responding.") && document.querySelectorAll('main [role="alert"]').length === 2`) // the view's and the records'
	eval[chromedp.Void](p,
		`{ said.length = 0; window.reads = 0; const real = fetch; window.fetch = (url, options) => { reads += url.includes("/records?"); return real(url, options); }; }`)
	p.waitUntil(`reads >= 3`)
	if said := eval[[]string](p, `said`); len(said) > 0 {
		t.Errorf("while the server stays down, a screen reader says %q, want nothing", said)
	}
}

// TestPageKeepsTheFocus: the focus stays nearby when its button is busy, removed or hidden.
func TestPageKeepsTheFocus(t *testing.T) {
	_, p, _ := startIncident(t, 2)
	const letters = `[aria-label="Dead letters"]`
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.pressEnterOn(letters+" li", "Dismiss")
	p.waitForText("#letters-open", "1 open")
	p.waitUntil(`document.activeElement.matches(".cases li") && document.activeElement.textContent.includes("was dismissed")`)
	p.do(chromedp.KeyEvent(kb.Tab), chromedp.KeyEvent(kb.Tab))
	p.waitUntil(`document.activeElement.textContent === "evt_1"`)
	p.pressEnterOn(letters+" li", "Dismiss")
	p.waitUntil(fmt.Sprintf(`document.activeElement.matches(%q)`, letters))

	p.visit("#/try", "Try it – oncelog")
	p.pressEnterOn("main", "Leave a gap")
	p.waitForText("#outcome", "is now deleted")
	if got := eval[string](p, `document.activeElement.id`); got != "try-gap" {
		t.Errorf("after an example has run, the focus is on %q", got)
	}
}
