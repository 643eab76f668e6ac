package endtoend

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestPageIgnoresTheBrowsersClock(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.newManualProducer("orders", 0).mustSend(0, 0, paidOrderJSON)

	p := openPage(t, g)
	p.reloadWith(`{ const original = Date.now; Date.now = () => original() + 3 * 86_400_000; }`)
	p.visit("#/producers", "Producers – oncelog")
	p.waitUntil(`/^(now|\d+ (s|min) ago)$/.test(document.querySelector('[data-column="lastTimestamp"]')?.textContent)`)
}

func TestPageKeepsRecordsFromTranslation(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	sendTraced(t, g, "POST", "/topics/orders/partitions/0/batches",
		`{"records":[{"key":"gift","value":{"type":"gift"},"headers":[{"name":"reason","value":"gift"}]}]}`,
		"append", "", "Content-Type: application/json")

	p := openPage(t, g)
	p.visit("#/story/orders/0/0", "gift · gift – oncelog")
	p.waitForText(".record-more", "reason: gift")

	translatable := eval[[]string](p, `[...document.querySelectorAll("main *")]
		.filter((e) => e.translate && [...e.childNodes].some((n) => n.nodeType === Node.TEXT_NODE && /gift|orders/.test(n.data)))
		.map((e) => e.outerHTML)`)
	if len(translatable) > 0 {
		t.Errorf("a browser may translate %q, want no part of the record", translatable)
	}
}

func TestPageWorksInAnOlderBrowser(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	sender := g.newManualProducer("orders", 0)
	sender.mustSend(1, 0, paidOrderJSON)
	sender.wantRefused(producer.CodeProducerFenced, 0, 1, paidOrderJSON)

	p := openPage(t, g)
	p.reloadWith(`delete AbortSignal.any; delete Map.groupBy; delete Element.prototype.checkVisibility`)
	p.visit("#/topics/orders", "orders – oncelog")
	p.waitUntil(`document.querySelector(".record-value") !== null`)
	p.visit("#/producers/"+sender.id(), "Producer "+sender.id()+" – oncelog")
	p.waitForText(`[aria-label="Refused batches"]`, "fenced")

	if eval[bool](p, `!document.getElementById("script-error").hidden`) {
		t.Errorf("the page says %q, want no script error", p.text("#script-error"))
	}
}

func TestPageDoesNotBlameTheServerForItsOwnErrors(t *testing.T) {
	if !isPageOnKafka() { // in a cluster, the subtests would delete the topics of other tests
		t.Parallel()
	}

	for name, missing := range map[string]string{
		"at the start":  "Object.hasOwn",
		"in a request":  "window.TextDecoderStream",
		"in a view":     "Array.prototype.toReversed",
		"in the stream": "Object.fromEntries",
	} {
		t.Run(name, func(t *testing.T) {
			if name == "in a view" {
				skipPageTestOnKafka(t, "takes no snapshots") // the view fails when it lists them
			}
			g := newPageServer(t)
			g.createTopic("orders", 1, openapi.TopicConfig{})

			p := openPage(t, g)
			eval[chromedp.Void](p, `location.hash = "#/topics/orders/0"`)
			p.allowScriptErrors.Store(true)
			p.reloadWith("delete " + missing)
			p.waitUntil(`/page has failed/.test(document.body?.innerText)`)
			p.saveScreenshot("script-error " + name)

			if text := eval[string](p, "document.body.innerText"); strings.Contains(text, "not responding") {
				t.Errorf("the page says %q, want no word of an outage", text)
			}
		})
	}
}

func TestPageTellsAnEmptyKeyFromNone(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	sendTraced(t, g, "POST", "/topics/orders/partitions/0/batches",
		`{"records":[{"value":1},{"key":"","value":2,"headers":[{"name":"trace","value":""}]}]}`,
		"append", "", "Content-Type: application/json")

	p := openPage(t, g)
	p.visit("#/topics/orders", "orders – oncelog")
	p.waitUntil(`[...document.querySelectorAll(".record-key")].map((e) => e.textContent).join() === '"",'`)
	p.click(".records summary")
	p.waitForText(".record-more", `Record key: ""`)
	p.waitForText(".record-more", `trace: ""`)
	p.saveScreenshot("empty-key")
}
