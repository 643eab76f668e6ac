package endtoend

import (
	"fmt"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
)

func TestPageShowsValuesAsTheyAreStored(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("places", 1, openapi.TopicConfig{})
	texts := []string{"52.52 13.40", "[1 2]", "1,2", "{}\n{}", " 42 "}
	g.appendTexts("places", texts...)
	g.appendTexts("places", `{"id":12345678901234567890}`)
	want := append(texts, "{\n  \"id\": 12345678901234567890\n}")

	p := openPage(t, g)
	p.visit("#/topics/places", "places – oncelog")
	p.waitUntil(fmt.Sprint(`document.querySelectorAll(".records details").length === `, len(want)))
	eval[chromedp.Void](p, `document.querySelectorAll(".records details").forEach((d) => { d.open = true })`)
	p.waitUntil(fmt.Sprint(`document.querySelectorAll(".records pre").length === `, len(want)))

	got := p.texts(".records pre")
	slices.Reverse(got)
	if !slices.Equal(got, want) {
		t.Errorf("the opened records show %q, want %q", got, want)
	}

	p.visit("#/story/places/0/0", "Story of offset 0 – oncelog")
	p.waitForText(".story pre", "52.52 13.40")
}

// On Kafka, the markers of transactions have offsets too.
func TestPageCountsOffsetsThroughAGateway(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendTexts("orders", "a", "b")
	want := []string{"Records", "Records/s"}
	if isPageOnKafka() {
		want = []string{"Offsets", "Offsets/s"}
	}

	p := openPage(t, g)
	for hash, title := range map[string]string{"#/topics": "Topics", "#/topics/orders": "orders", "#/topics/orders/0": "orders/0"} {
		p.visit(hash, title+" – oncelog")
		p.waitUntil(`!document.querySelector("[data-unsure]")`)

		got := eval[[]string](p, `[...new Set([...document.querySelectorAll("main dt, main thead th")].map((e) => e.textContent))]
			.filter((label) => /^(Records|Offsets)/.test(label)).sort()`)
		if !slices.Equal(got, want) {
			t.Errorf("%s has the labels %q, want %q", hash, got, want)
		}
	}
}
