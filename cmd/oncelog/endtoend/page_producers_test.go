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
	healthy, reusing := g.newSender("orders", 0), g.newSender("orders", 0)
	healthy.stored(0, 0, paid)
	reusing.stored(0, 0, paid)
	g.restart(false)
	reusing.refused(producer.CodeSequenceReused, 0, 0, `"another record"`)

	p := openPage(t, g)
	p.untilText("#sentence", "1 producer needs attention.")
	p.says("Duplicate batches")
	p.looksRight("overview-batches")

	const note = "batches, not records, since the server started"
	p.visit("#/producers", "Producers – oncelog")
	p.untilText("tbody .tag", "needs attention")
	if got := p.texts("tbody th:has(.tag) a"); !slices.Equal(got, []string{"1"}) {
		t.Errorf("the producers %q are marked, want only 1", got)
	}
	p.says(note)
	p.looksRight("producers-marked")

	reusing.stored(1, 0, paid) // a new epoch ends the finding
	p.until(`!document.querySelector("tbody .tag")`)

	p.visit("#/producers/0", "Producer 0 – oncelog")
	p.says(note)
	p.until(`document.querySelector('[aria-label="Bookmarks"]').hidden`)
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
	s := &sender{g: g, topic: "orders", pid: claim.PID}
	_, err = s.sendBy(marking, *claim.Epoch, 0, paid, paid)
	must(t, err)

	p := openPage(t, g)
	p.visit(fmt.Sprint("#/producers/", claim.PID), "Producer importer – oncelog")
	p.untilText(".bookmarks code", bookmark)
	if got := p.text(".bookmarks p"); got != "Stored with sequence 1." {
		t.Errorf("the note of a current bookmark is %q", got)
	}

	s.stored(*claim.Epoch, 2, paid)
	p.untilText(".bookmarks p", "It is stale")
	p.looksRight("bookmarks")
}
