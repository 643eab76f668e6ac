package endtoend

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// download returns the body behind an export link. Like a browser that follows the link, it sends no token.
func (p *page) download(format string) string {
	p.tb.Helper()
	link := fmt.Sprintf(`document.querySelector('[data-export="%s"]')`, format)
	p.waitUntil(link + `.checkVisibility()`)
	return eval[string](p, `fetch(`+link+`.href).then((answer) => answer.text())`)
}

// The export links must also work on a server that requires tokens.
func TestPageSearchesAndExports(t *testing.T) {
	skipPageTestOnKafka(t, "looks up no idempotency keys")
	testrun.Long(t)
	testenv.FindChromium(t)
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("orders", 2, openapi.TopicConfig{})
	g.appendRecords("orders", 0, jsonRecord("anna", `{"type":"invoice.paid","mail":"Anna+shop@example.org"}`),
		jsonRecord("bert", `{"type":"refund"}`))
	g.appendRecords("orders", 1,
		jsonRecord("carl", fmt.Sprintf(`{"type":"invoice.sent","padding":"%s","note":%q}`, strings.Repeat("x", 500), markup)))
	token := g.createToken("--scope", "produce,consume", "--name", "support")
	var note batch.Builder
	note.Add(&batch.Record{Value: []byte("a note"), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp})
	if _, err := g.clientWithToken(token).AppendBatch(t.Context(), "orders", 1, producer.BatchOptions{IdempotencyKey: "note-17"}, note.Encode().Bytes); err != nil {
		t.Fatal(err)
	}

	p := openPage(t, g)
	p.allowFailedRequests.Store(true) // the page also looks each text up as an event id
	p.useToken(token)

	p.visit("#/topics/orders", "orders – oncelog")
	// Only the totals and the settings come before the records.
	p.waitUntil(`document.querySelectorAll(".view .panel:not([hidden])")[2].ariaLabel === "Records" && document.querySelectorAll(".records li").length === 4`)
	if all := p.download("ndjson"); strings.Count(all, "\n") != 4 {
		t.Errorf("the export of all records is %q, want 4 lines", all)
	}

	p.do(chromedp.SendKeys(chromedp.CSS("#records-search"), "anna+SHOP@")) // without Enter
	p.wantSearchResults("1 match in 4 records.", "p0 #0")
	p.waitForText("mark", "Anna+shop@")
	if csv := p.download("csv"); strings.Count(csv, "\r\n") != 2 || !strings.Contains(csv, "Anna+shop@") {
		t.Errorf("the export of the matches is %q, want a header and Anna's record", csv)
	}
	if !eval[bool](p,
		`fetch(document.querySelector('[data-export="spreadsheet"]').href).then((a) => a.arrayBuffer()).then((b) => new Uint8Array(b)[0] === 0xEF)`) {
		t.Error("the CSV for spreadsheets does not begin with a byte order mark")
	}

	p.search("body:/type=invoice.*")
	p.wantSearchResults("2 matches in 4 records.", "p0 #0", "p1 #0")
	p.do(chromedp.Reload()) // the fragment has the search
	p.wantSearchResults("2 matches in 4 records.", "p0 #0", "p1 #0")
	p.visit("#/topics/orders?q=anna+shop", "orders – oncelog")
	p.wantSearchResults("1 match in 4 records.", "p0 #0")

	p.visit("#/topics/orders?q="+url.PathEscape(markup), "orders – oncelog")
	p.wantSearchResults("1 match in 4 records.", "p1 #0")
	p.search("<img src=x>")
	p.waitForText("mark", "<img src=x>") // far into the value
	p.checkAppearance("search")

	p.search("note-17")
	p.waitForText("#event-found", "at offset 1 of orders/1.")
	p.search("")
	p.waitUntil(`location.hash === "#/topics/orders" && document.querySelectorAll(".records li").length === 4`)
}

func TestPageSearchesAMillionRecords(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 2, openapi.TopicConfig{})
	const perBatch, perPartition = 5000, 500_000
	var want []string
	for first := 0; first < 2*perPartition; first += perBatch {
		records := make([]batch.Record, perBatch)
		for i := range records {
			n := first + i
			records[i] = jsonRecord(fmt.Sprint("order-", n), fmt.Sprintf(`{"order":%d,"mail":"customer%d@example.org"}`, n, n%25_000))
			if n%25_000 == 24_999 {
				want = append(want, fmt.Sprintf("p%d #%d", n/perPartition, n%perPartition))
			}
		}
		g.appendRecords("orders", first/perPartition, records...)
	}

	p := openPage(t, g)
	p.allowFailedRequests.Store(true) // the page also looks each text up as an event id
	p.setViewport(390, 844)
	p.visit("#/topics/orders", "orders – oncelog")

	// The script presses Stop at the first match, because the test's mouse could be slower than the search.
	eval[chromedp.Void](p, `new MutationObserver((_, observer) => {
		if (document.querySelector("#search-results mark")) {
			observer.disconnect();
			document.querySelector("#search-stop").click();
		}
	}).observe(document.querySelector("main"), { childList: true, subtree: true })`)
	p.search("customer24999@")
	p.waitForText("#search-progress", "Stopped: ")
	p.waitForText("#search-progress", summaryForStore(" of 1,000,000 records."))
	if share := eval[float64](p, `document.querySelector("progress").value`); share <= 0 || share >= 0.5 {
		t.Errorf("the progress is %v after the first match, want between 0 and 0.5", share)
	}
	p.wantNoOverflow("stopped search")
	p.saveScreenshot("search-stopped-390")

	p.clickButton("main", "Continue")
	// Each match gets its own deadline, because the whole search can take minutes on a loaded machine.
	for _, position := range want {
		p.waitForText("#search-results", position)
	}
	p.wantSearchResults("40 matches in 1,000,000 records.", want...)

	p.search("example.org") // every record matches, so the search pauses
	p.waitForText("#search-progress", summaryForStore("Stopped: 100 matches in 100 of 1,000,000 records."))
}

func TestPageShowsNothingOfADeletedTopic(t *testing.T) {
	g := newPageServer(t)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)

	for _, view := range []string{"#/topics/orders?q=anna", "#/topics/orders/0?q=anna", "#/story/orders/0/0"} {
		g.createTopic("orders", 1, openapi.TopicConfig{})
		g.appendTexts("orders", "anna has paid")
		eval[string](p, fmt.Sprintf(`location.hash = %q`, view))
		p.waitForMainText("has paid")

		must(t, g.client.DeleteTopic(t.Context(), "orders"))
		p.waitUntil(`!document.querySelector("main").textContent.includes("has paid")`)
		p.waitForText(`main [role="alert"]`, "orders")

		g.createTopic("orders", 1, openapi.TopicConfig{})
		g.appendTexts("orders", "anna is back")
		p.waitForMainText("is back")
		p.wantNoMainText("has paid")
		must(t, g.client.DeleteTopic(t.Context(), "orders"))
	}
}

func TestPageShowsOnlyWhatIsWrongWithASearch(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("empty", 1, openapi.TopicConfig{})
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendTexts("orders", "order 0")
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)

	for _, c := range []struct{ view, search, want string }{
		{"orders", strings.Repeat("x", 2000), "The search has a text of more than 1024 bytes."},
		{"orders/0", "from=99", "The offset is after the end of the partition."},
		{"empty", "body:i=7", "A condition has a wrong place"},
		{"orders", "body:i=7", "A condition has a wrong place"},
	} {
		p.visit("#/topics/"+c.view, c.view+" – oncelog")
		p.search(c.search)
		p.waitForText("#search-understood", "Nothing was searched. "+c.want)
		for _, words := range []string{"Stopped", "Continue", "Export", "request failed", "Records where", "event id"} {
			p.wantNoMainText(words)
		}
	}
	p.saveScreenshot("search-invalid")

	p.search("order")
	p.wantSearchResults("1 match in 1 record.", "p0 #0")
	p.waitForMainText("Export all matches")
}

func TestPageContinuesASearchOnlyUpToItsOriginalEnd(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendEvents("orders", 150)
	p := openPage(t, g)
	p.visit("#/topics/orders/0?q=invoice", "orders/0 – oncelog")
	p.waitForText("#search-progress", summaryForStore("Stopped: 100 matches in 100 of 150 records."))

	g.appendEvents("orders", 30)
	p.clickButton("main", "Continue")

	p.waitForText("#search-progress", summaryForStore("150 matches in 150 records."))
}

func TestPageCountsNoErasedRecordsInAPausedSearch(t *testing.T) {
	skipPageTestOnKafka(t, "erases no records")
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendTexts("orders", slices.Repeat([]string{"other", "note"}, 150)...)
	erase := func(offset string) { g.oncelog("topic", "erase", "orders", "--partition", "0", "--offset", offset) }
	erase("0")
	erase("2")
	p := openPage(t, g)

	p.visit("#/topics/orders/0?q=note", "orders/0 – oncelog")
	p.waitForText("#search-progress", "Stopped: 100 matches in 199 of 298 records.")

	erase("1")
	p.waitForText("#search-progress", "Stopped: 99 matches in 198 of 297 records.")
}
