package endtoend

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// wantListedValues waits until the list of records has exactly these values.
func (p *page) wantListedValues(want ...string) {
	p.tb.Helper()
	eventually(p.tb, func() error {
		got := p.texts("#search-results .record-value")
		return errorUnless(slices.Equal(got, want), "the list has %q, want %q", got, want)
	})
}

// viewsOfRecords are the views that list the records "note 0" to "note 3" of the topic orders.
var viewsOfRecords = map[string]struct {
	hash, title   string
	isNewestFirst bool
}{
	"topic":            {"#/topics/orders", "orders", true},
	"partition":        {"#/topics/orders/0", "orders/0", true},
	"topic search":     {"#/topics/orders?q=note", "orders", false},
	"partition search": {"#/topics/orders/0?q=note", "orders/0", false},
}

func TestPageDropsDeletedRecords(t *testing.T) {
	for name, view := range viewsOfRecords {
		t.Run(name, func(t *testing.T) {
			g := newPageServer(t)
			g.createTopic("orders", 1, openapi.TopicConfig{})
			g.appendTexts("orders", "note 0", "note 1", "note 2", "note 3")
			p := openPage(t, g)
			p.allowFailedRequests.Store(true) // the page also looks the text up as an event id
			wantRecords := func(values ...string) {
				t.Helper()
				if view.isNewestFirst {
					slices.Reverse(values)
				}
				p.wantListedValues(values...)
				p.waitUntil(fmt.Sprintf(`document.querySelector('[data-fact="Records"]').textContent === "%d"`, len(values)))
			}

			p.visit(view.hash, view.title+" – oncelog")
			wantRecords("note 0", "note 1", "note 2", "note 3")
			p.click(".records li:nth-child(2) summary") // an open record holds the list

			g.oncelog("topic", "trim", "orders", "--partition", "0", "--before", "1")
			wantRecords("note 1", "note 2", "note 3")
			if isPageOnKafka() {
				return // a gateway erases no records
			}

			g.oncelog("topic", "erase", "orders", "--partition", "0", "--offset", "2")
			wantRecords("note 1", "note 3")
			g.oncelog("topic", "erase", "orders", "--partition", "0", "--offset", "3")
			wantRecords("note 1")
		})
	}
}

func TestPageCountsNoErasedRecords(t *testing.T) {
	skipPageTestOnKafka(t, "erases no records")
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendTexts("orders", "note 0", "note 1", "other")
	g.oncelog("topic", "erase", "orders", "--partition", "0", "--offset", "1")
	p := openPage(t, g)
	p.allowFailedRequests.Store(true) // the page also looks the text up as an event id

	p.visit("#/topics", "Topics – oncelog")
	p.waitForText(`[data-column="records"]`, "2")
	p.visit("#/topics/orders?q=note", "orders – oncelog")
	p.wantSearchResults("1 match in 2 records.", "p0 #0")
	p.waitForText(".export-matches", "Export all matches as")

	// Until the next erasure, the page does not read its records again.
	p.waitUntil(`!document.querySelector("[data-unsure]")`)
	eval[chromedp.Void](p, `{
		window.urls = [];
		const real = fetch;
		window.fetch = (url, options) => (urls.push(url), real(url, options));
	}`)
	p.waitUntil(`urls.filter((url) => url.includes("/partitions?")).length >= 3`)
	if got := eval[[]string](p, `urls.filter((url) => url.includes("/records?"))`); len(got) > 1 {
		t.Errorf("an idle search has read %q, want one check at most", got)
	}
}

func TestPageDropsTheNamesOfErasedRecords(t *testing.T) {
	skipPageTestOnKafka(t, "erases no records")
	g, p, target := openDeadLetters(t, 3)
	p.setViewport(phoneWidth, phoneHeight)
	p.tap(firstDismissButton)
	p.waitForText(letterRow(0), "(cus_0) was dismissed.")
	p.waitForText("#letters-open", "2 open")
	target.respond(http.StatusOK, http.StatusConflict)
	p.clickButton("main", "Resend all")
	p.waitForText("#letters-report", "has failed again (409). Conflict")

	for offset := range 3 {
		g.oncelog("topic", "erase", "payments", "--partition", "0", "--offset", fmt.Sprint(offset))
	}

	p.waitUntil(`!/cus_|invoice.paid|Conflict/.test(document.querySelector("main").textContent)`)
}

func TestPageDropsADeletedSnapshotAndProducer(t *testing.T) {
	skipPageTestOnKafka(t, "takes no snapshots, and keeps a deleted producer's state")
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	claim, err := g.client.ClaimProducer(t.Context(), "importer")
	must(t, err)
	(&manualProducer{g: g, topic: "orders", pid: claim.PID}).mustSend(*claim.Epoch, 0, paidOrderJSON)
	takeSnapshot := func() {
		t.Helper()
		_, err := g.client.TakeSnapshots(t.Context(), producer.SnapshotFilter{})
		must(t, err)
	}
	takeSnapshot()
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)

	p.visit("#/snapshots/orders/0/1", "Snapshot of orders/0 at offset 1 – oncelog")
	p.clickButton("main", "Verify")
	p.waitForMainText("The snapshot matches the log.")
	must(t, g.client.DeleteSnapshot(t.Context(), "orders", 0, 1))
	p.waitForMainText("has no snapshot at offset 1")
	p.wantNoMainText("Checksum")

	takeSnapshot()
	p.waitForMainText("Checksum")
	p.wantNoMainText("matches the log")

	p.visit(fmt.Sprint("#/producers/", claim.PID), "Producer importer – oncelog")
	p.waitForText(`[data-fact="Batches"]`, "1")
	must(t, g.client.DeleteProducer(t.Context(), "importer"))
	p.waitUntil(`document.querySelector('main [role="alert"]') && !document.querySelector("[data-fact]")`)
}

func TestPageCountsNoDeletedRecordsInAnOpenSearch(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendTexts("orders", "other", "note 1", "note 2", "other", "note 4")
	p := openPage(t, g)
	p.visit("#/topics/orders/0?q=note", "orders/0 – oncelog")
	p.wantSearchResults("3 matches in 5 records.", "1", "2", "4")

	g.oncelog("topic", "trim", "orders", "--partition", "0", "--before", "1")
	p.wantSearchResults("3 matches in 4 records.", "1", "2", "4")
	if isPageOnKafka() {
		return // a gateway erases no records
	}

	g.oncelog("topic", "erase", "orders", "--partition", "0", "--offset", "2")
	p.wantSearchResults("2 matches in 3 records.", "1", "4")
	g.oncelog("topic", "erase", "orders", "--partition", "0", "--offset", "3")
	p.wantSearchResults("2 matches in 2 records.", "1", "4")
}

func TestPageDropsTheNameOfADeletedProducerFromASnapshot(t *testing.T) {
	skipPageTestOnKafka(t, "takes no snapshots")
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	claim, err := g.client.ClaimProducer(t.Context(), "till-of-anna")
	must(t, err)
	s := &manualProducer{g: g, topic: "orders", pid: claim.PID}
	s.mustSend(*claim.Epoch, 0, paidOrderJSON)
	_, err = g.client.TakeSnapshots(t.Context(), producer.SnapshotFilter{})
	must(t, err)

	p := openPage(t, g)
	p.visit("#/snapshots/orders/0/1", "Snapshot of orders/0 at offset 1 – oncelog")
	p.waitForMainText("till-of-anna")

	must(t, g.client.DeleteProducer(t.Context(), "till-of-anna"))
	p.waitForMainText("Producer " + s.id())
	p.wantNoMainText("till-of-anna")
}
