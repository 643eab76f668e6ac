package endtoend

import (
	"fmt"
	"slices"
	"testing"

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
	if got := p.texts("tbody th:has(.tag) a"); !slices.Equal(got, []string{"1"}) {
		t.Errorf("the producers %q are marked, want only 1", got)
	}
	p.waitForMainText(note)
	p.checkAppearance("producers-marked")

	reusing.mustSend(1, 0, paidOrderJSON) // a new epoch ends the finding
	p.waitUntil(`!document.querySelector("tbody .tag")`)

	p.visit("#/producers/0", "Producer 0 – oncelog")
	p.waitForMainText(note)
	p.waitUntil(`document.querySelector('[aria-label="Bookmarks"]').hidden`)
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
