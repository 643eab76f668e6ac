package endtoend

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestPageMarksProducersAndExplainsTheirCounters(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	healthy, reusing := g.newManualProducer("orders", 0), g.newManualProducer("orders", 0)
	healthy.mustSend(0, 0, paidOrderJSON)
	reusing.mustSend(0, 0, paidOrderJSON)
	g.restart(false)
	reusing.wantRefused(producer.CodeSequenceReused, 0, 0, `"another record"`)

	p := openPage(t, g)
	p.waitForText("#sentence", "1 producer needs attention.")
	p.waitForMainText("Duplicate batches")
	p.checkAppearance("overview-batches")

	const note = "batches, not records, since the server started"
	p.visit("#/producers", "Producers – oncelog")
	p.waitForText("tbody .tag", "needs attention")
	if got := p.texts("tbody th:has(.tag) a"); !slices.Equal(got, []string{reusing.id()}) {
		t.Errorf("the producers %q are marked, want only %s", got, reusing.id())
	}
	p.waitForMainText(note)
	p.checkAppearance("producers-marked")

	reusing.mustSend(1, 0, paidOrderJSON) // a new epoch ends the finding
	p.waitUntil(`!document.querySelector("tbody .tag")`)

	p.visit("#/producers/"+healthy.id(), "Producer "+healthy.id()+" – oncelog")
	p.waitForMainText(note)
	p.waitUntil(`document.querySelector('[aria-label="Bookmarks"]').hidden`)
	for _, width := range []int64{360, 760, 1024, 1280} {
		p.setViewport(width, 900)
		alone := eval[[]string](p, `[...Map.groupBy(document.querySelectorAll(".facts dt"), (e) => e.offsetTop).values()]
			.filter((row) => row.length === 1).map(([e]) => e.textContent)`)
		if len(alone) > 0 {
			t.Errorf("at %d px, the facts %q are alone in their rows, want none", width, alone)
		}
	}

	// A phone shows no counters, and an empty list shows no columns at all.
	p.setViewport(360, 740)
	for _, v := range []struct{ hash, title string }{{"#/topics/orders/0", "orders/0"}, {"#/producers", "Producers"}} {
		p.visit(v.hash, v.title+" – oncelog")
		p.waitForMainText("Next sequence")
		p.wantNoMainText(note)
	}
	p.setViewport(1440, 900)
	p.do(chromedp.SendKeys(chromedp.CSS("#filter-producer"), "nobody"))
	p.waitForMainText("There are no producers to show.")
	p.waitForMainText("A producer is a client that numbers its records")
	p.wantNoMainText(note)
	p.wantNoMainText("The epoch is")
}

func TestPageListsEpochsAndSequences(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.newManualProducer("orders", 0).mustSend(7, 0, `1`)
	g.newManualProducer("orders", 0).mustSend(2, 0, `1`, `2`, `3`)

	p := openPage(t, g)
	p.setViewport(360, 740)
	p.visit("#/producers", "Producers – oncelog")
	const visibleCells = `[...document.querySelectorAll('[data-column="epoch"], [data-column="lastSeq"]')]
		.filter((e) => e.checkVisibility()).map((e) => e.textContent).join()`
	p.waitUntil(visibleCells + ` === "2,3,7,1"`)
	p.wantNoClippedTable()

	p.setViewport(1440, 900)
	p.clickButton("thead", "Epoch")
	p.waitUntil(visibleCells + ` === "7,1,2,3"`)
	p.clickButton("thead", "Next sequence")
	p.waitUntil(visibleCells + ` === "2,3,7,1"`)
}

func TestPageFindsProducersByPartOfAName(t *testing.T) {
	skipPageTestOnKafka(t, "takes no snapshots")
	g := newPageServer(t)
	const stock = "stock_movements_of_all_the_shops"
	for name, topic := range map[string]string{"Till-1": stock, "till-2": "stocktaking", "importer": "orders"} {
		g.createTopic(topic, 1, openapi.TopicConfig{})
		claim, err := g.client.ClaimProducer(t.Context(), name)
		must(t, err)
		(&manualProducer{g: g, topic: topic, pid: claim.PID}).mustSend(*claim.Epoch, 0, paidOrderJSON)
	}

	p := openPage(t, g)
	p.allowFailedRequests.Store(true) // the page tries the text as a topic's whole name first
	p.visit("#/producers", "Producers – oncelog")
	for _, c := range []struct{ producer, topic, wantNames, wantNote string }{
		{"till", "", "Till-1,till-2", ""},
		{"till 3", "", "", "There are no producers to show."},
		{"", "movem", "Till-1", ""},
		{"", "stock", "", "Several topics match: " + stock + ", stocktaking."},
		{"", "no such topic", "", "No topic matches."},
		{"", "", "Till-1,importer,till-2", ""},
	} {
		eval[chromedp.Void](p, fmt.Sprintf(`{
			const [producer, topic] = document.querySelectorAll(".filters input");
			[producer.value, topic.value] = [%q, %q];
			topic.dispatchEvent(new Event("input", { bubbles: true }));
		}`, c.producer, c.topic))
		p.waitUntil(fmt.Sprintf(
			`[...document.querySelectorAll("tbody th a")].map((a) => a.textContent).sort().join() === %q`, c.wantNames))
		p.waitForMainText(c.wantNote)
		if alerts := p.texts(`main [role="alert"]`); len(alerts) > 0 {
			t.Errorf("the producer %q in the topic %q gives the errors %q, want none", c.producer, c.topic, alerts)
		}
	}
	p.checkAppearance("producers-named")

	p.setViewport(360, 740)
	p.wantNoClippedTable()
	p.wantWholeWords("main")

	longWord := strings.Repeat("x", 100) // it has to break somewhere
	g.createTopic(longWord, 1, openapi.TopicConfig{})
	g.createTopic("shop.subscriptions.inventoryadjustments", 1, openapi.TopicConfig{})
	_, err := g.client.TakeSnapshots(t.Context(), producer.SnapshotFilter{Topic: stock})
	must(t, err)

	for _, v := range []struct{ hash, title, ready, names string }{
		{"#/topics/" + stock + "/0", stock + "/0", "Till-1", "main"},
		{"#/snapshots", "Snapshots", stock, "main"},
		{"#/topics", "Topics", longWord, `tbody [href*="shop.sub"]`},
	} {
		p.visit(v.hash, v.title+" – oncelog")
		p.waitForMainText(v.ready)
		for _, width := range []int64{360, 800} {
			p.setViewport(width, 740)
			p.wantNoClippedTable()
			p.wantWholeWords(v.names)
		}
	}
}

// wantNoClippedTable fails the test if one has to scroll sideways to see all columns of a table.
func (p *page) wantNoClippedTable() {
	p.tb.Helper()
	clipped := eval[[]string](p, `[...document.querySelectorAll(".table-scroll")]
		.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.innerText)`)
	if len(clipped) > 0 {
		p.tb.Errorf("got the clipped tables %q, want none", clipped)
	}
}

func TestPageShowsBookmarksAsText(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	claim, err := g.client.ClaimProducer(t.Context(), "importer")
	must(t, err)

	bookmark := fmt.Sprintf("<b>row</b>  &amp; %0200d", 20)
	marking, err := producer.NewClient(g.url, producer.WithHeader("Producer-Bookmark", bookmark))
	must(t, err)
	defer marking.CloseIdleConnections()
	s := &manualProducer{g: g, topic: "orders", pid: claim.PID}
	_, err = s.sendWith(marking, *claim.Epoch, 0, paidOrderJSON, paidOrderJSON)
	must(t, err)

	p := openPage(t, g)
	p.visit(fmt.Sprint("#/producers/", claim.PID), "Producer importer – oncelog")
	p.waitForText(".bookmarks code", bookmark)
	if got := p.text(".bookmarks p"); got != "Stored with sequence 1." {
		t.Errorf("the note of a current bookmark is %q, want %q", got, "Stored with sequence 1.")
	}

	s.mustSend(*claim.Epoch, 2, paidOrderJSON)
	p.waitForText(".bookmarks p", "It is stale")
	p.checkAppearance("bookmarks")
}

func TestPageFindsProducersByTheirPartition(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 3, openapi.TopicConfig{})
	first, both, refused := g.newManualProducer("orders", 0), g.newManualProducer("orders", 0), g.newManualProducer("orders", 2)
	first.mustSend(0, 0, paidOrderJSON)
	for both.partition = range 2 {
		both.mustSend(0, 0, paidOrderJSON)
	}
	refused.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, paidOrderJSON)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true) // the page tries the text as a topic's whole name first
	p.visit("#/producers", "Producers – oncelog")

	for _, c := range []struct {
		filter string
		want   []string
	}{
		{"orders/0", []string{first.id(), both.id()}},
		{"orders/2", []string{refused.id()}},
		{"orders/3", nil},
		{"ord/1", []string{both.id()}},
		{"orders/99999", nil},
		{"orders/", []string{first.id(), both.id(), refused.id()}},
	} {
		p.fill("#filter-topic", c.filter)

		slices.Sort(c.want)
		p.waitUntil(fmt.Sprintf(
			`[...document.querySelectorAll("tbody th a")].map((a) => a.textContent).sort().join() === %q`, strings.Join(c.want, ",")))
		if alerts := p.texts(`main [role="alert"]`); len(alerts) > 0 {
			t.Errorf("the filter %q gives the errors %q, want none", c.filter, alerts)
		}
	}
}
