package endtoend

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestPageOffersACompleteCSVAndOneForSpreadsheets(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	long := strings.Repeat("a;", 20_000) + "end"
	g.appendRecords("orders", 0, jsonRecord("anna", `"`+long+`"`))
	p := openPage(t, g)
	p.visit("#/topics/orders", "orders – oncelog")

	if csv := p.download("csv"); !strings.Contains(csv, long) {
		t.Errorf("the CSV has %d bytes, and lacks a part of the record", len(csv))
	}
	p.waitForMainText("CSV for spreadsheets, which shortens long values")
	if csv := p.download("spreadsheet"); !strings.Contains(csv, "anna") || strings.Contains(csv, long) {
		t.Errorf("the CSV for spreadsheets has %d bytes, want the record in a shorter form", len(csv))
	}
}

func TestPageSaysWhichTextItsCSVEncodes(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("notes", 1, openapi.TopicConfig{})
	g.appendTexts("notes", "-5 degrees")
	p := openPage(t, g)
	p.visit("#/topics/notes", "notes – oncelog")

	p.waitForMainText("The plain CSV has text that could run as a formula, such as +49 or -5 degrees, in base64.")
	if csv := p.download("csv"); !strings.Contains(csv, `base64,"LTUgZGVncmVlcw=="`) {
		t.Errorf("the CSV is %q, want the text in base64", csv)
	}
	if csv := p.download("spreadsheet"); !strings.Contains(csv, "-5 degrees") {
		t.Errorf("the CSV for spreadsheets is %q, want the text readable", csv)
	}
}

func TestPageExportsARecordThatItsIdempotencyKeyHasFound(t *testing.T) {
	skipPageTestOnKafka(t, "finds no record by its idempotency key")
	g := newPageServerWithAuth(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendRecords("orders", 0, textRecord("another record"))
	token := g.createToken("--scope", "produce,consume", "--name", "shop")
	_, err := g.clientWithToken(token).AppendBatch(t.Context(), "orders", 0, producer.BatchOptions{IdempotencyKey: "note-17"}, textBatch("a note"))
	must(t, err)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true) // the page also looks the text up as an event id
	p.useToken(token)

	p.visit("#/topics/orders?q=note-17", "orders – oncelog")
	p.wantSearchResults("No record contains this text (2 searched).")
	if got := p.download("record"); !strings.Contains(got, "a note") || strings.Contains(got, "another record") {
		t.Errorf("the export is %s, want only the record that was found", got)
	}
	p.wantNoMainText("Export the matches")
}

func TestPageMatchesAStarInQuotesLiterally(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendRecords("orders", 0, jsonRecord("starfish", "1"), jsonRecord("star*", "2"), jsonRecord("star*s", "3"))
	p := openPage(t, g)
	p.visit("#/topics/orders", "orders – oncelog")

	p.search(`key="star*"`)
	p.wantSearchResults("1 match in 3 records.", "p0 #1")
	if got := p.download("ndjson"); strings.Count(got, "\n") != 1 {
		t.Errorf("the export is %q, want one record", got)
	}
}
