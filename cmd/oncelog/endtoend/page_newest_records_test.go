package endtoend

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// The list of a topic or partition begins with the record that arrived last, even if its timestamp is old. After an
// import, the page skips to the end instead of reading every record.
func TestPageListsNewestRecordsFirst(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 2, openapi.TopicConfig{})
	p := openPage(t, g)

	importOldRecords := func(prefix string, count int) {
		var b batch.Builder
		for i := range count {
			r := textRecord(fmt.Sprint(prefix, i+1))
			r.Timestamp = time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
			b.Add(&r)
		}
		_, err := g.client.AppendBatch(t.Context(), "orders", 1, producer.BatchOptions{}, b.Encode().Bytes)
		must(t, err)
	}

	for _, view := range []string{"orders", "orders/1"} {
		for partition := range 2 {
			g.appendRecords("orders", partition, slices.Repeat([]batch.Record{textRecord("today")}, 30)...)
		}
		p.visit("#/topics/"+view, view+" – oncelog")
		p.waitForText(".record-value", "today")

		importOldRecords("old ", 1)
		p.waitForText(".record-value", "old 1")

		// Hold the page's reads during the import, so that it falls behind on a machine of any speed.
		eval[chromedp.Void](p, `{
			window.realFetch ??= fetch;
			window.recordsRead = 0;
			const imported = new Promise((resolve) => { window.resumeReads = resolve; });
			window.fetch = async (url, options) => {
				if (!String(url).includes("/records?")) return realFetch(url, options);
				await imported;
				const response = await realFetch(url, options);
				const { records } = await response.clone().json();
				recordsRead += records.length;
				return response;
			};
		}`)
		const batches, batchSize = 10, 5000
		for range batches {
			importOldRecords("line ", batchSize)
		}
		importOldRecords("last ", 1)
		eval[chromedp.Void](p, `resumeReads()`)

		p.waitForText(".record-value", "last 1")
		if got := p.texts(".record-value"); len(got) != 20 || got[1] != "line 5000" || got[19] != "line 4982" {
			t.Errorf("%s lists %q, want the last 20 records of the import", view, got)
		}
		if got, most := eval[int](p, `recordsRead`), batches*batchSize/2; got == 0 || got > most {
			t.Errorf("%s read %d records to catch up, want 1 to %d", view, got, most)
		}
	}
}

func TestPageShowsSpacesInKeys(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	for _, key := range []string{"anna", "anna ", "anna  ", " anna"} {
		r := textRecord("paid")
		r.Key, r.KeyForm = []byte(key), batch.FormText
		g.appendRecords("orders", 0, r)
	}

	p := openPage(t, g)
	p.visit("#/topics/orders", "orders – oncelog")
	p.waitForText(".record-value", "paid")
	got := eval[[]string](p, `[...document.querySelectorAll(".record-key")].map((e) => e.innerText)`)
	if want := []string{`" anna"`, `"anna  "`, `"anna "`, `anna`}; !slices.Equal(got, want) {
		t.Errorf("the keys are shown as %q, want %q", got, want)
	}

	p.click(".records li:nth-child(2) summary")
	p.waitForMainText(`Record key: "anna  "`)
	p.checkAppearance("keys-with-spaces")
}

func TestPageKeepsAnIdleListSteady(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	for range 6 {
		g.appendRecords("orders", 0, slices.Repeat([]batch.Record{textRecord(strings.Repeat("x", 1000))}, 500)...)
	}
	p := openPage(t, g)

	for _, view := range []string{"orders/0", "orders"} {
		p.visit("#/topics/"+view, view+" – oncelog")
		p.waitForText(".record-place", "2999")
		eval[chromedp.Void](p, `{
			window.realFetch ??= fetch;
			window.polls = [];
			window.fetch = async (url, options) => {
				const response = await realFetch(url, options);
				if (String(url).includes("/records?")) polls.push((await response.clone().json()).records.length);
				return response;
			};
		}`)

		p.waitUntil(`polls.length >= 3`)
		if got := eval[[]int](p, `polls`); slices.Max(got) > 0 {
			t.Errorf("the polls of %s have read %v records, want none", view, got)
		}
		if got := p.texts(".record-place"); len(got) != 20 || !strings.HasSuffix(got[0], "2999") {
			t.Errorf("%s lists %q, want the last 20 records", view, got)
		}
	}
}
