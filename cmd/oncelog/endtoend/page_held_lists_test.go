package endtoend

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

const heldNote = ".held-note:not(:empty)"

func TestPageSaysWhenItHoldsTheNewestRecords(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendTexts("orders", "first")
	p := openPage(t, g)
	p.visit("#/topics/orders", "orders – oncelog")
	p.waitUntil(`!document.querySelector("[data-unsure]")`)

	p.pointAt(".records li")
	g.appendTexts("orders", "second")
	p.waitForText(heldNote, "paused while the pointer is on it")
	p.wantNoMainText("second")
	p.pointAt("h1")
	p.waitForText(".record-value", "second")

	p.tap(".records summary")
	p.waitUntil(`document.querySelector(".records details[open]")`)
	g.appendTexts("orders", "third")
	p.waitForText(heldNote, "paused while a record is open")
	p.checkAppearance("held-list")

	// After a tap, the record still has the focus, and counts as hovered.
	p.tap(".records details[open] summary")
	p.waitForText(".record-value", "third")
	g.appendTexts("orders", "fourth")
	p.waitForText(".record-value", "fourth")
	p.waitUntil(`!document.querySelector("` + heldNote + `")`)
}

func TestPageFiltersProducersUnderThePointer(t *testing.T) {
	g := newPageServer(t)
	for _, topic := range []string{"orders", "payments"} {
		g.createTopic(topic, 1, openapi.TopicConfig{})
		g.newManualProducer(topic, 0).mustSend(0, 0, paidOrderJSON)
	}
	p := openPage(t, g)
	p.visit("#/producers", "Producers – oncelog")
	const rows = `document.querySelectorAll('[aria-label="producers"] tbody tr')`
	p.waitUntil(rows + `.length === 2`)

	p.pointAt("tbody tr")
	g.newManualProducer("orders", 0).mustSend(0, 0, paidOrderJSON)
	p.waitForText(heldNote, "paused while the pointer is on it")

	p.fill("#filter-topic", "payments")
	p.waitUntil(rows + `.length === 1 && !document.querySelector("` + heldNote + `")`)
}

func TestPageKeepsDeliveryInStepWithItsHeading(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendTexts("orders", "first")
	commit := func(consumer string, offset int64) {
		t.Helper()
		_, err := g.client.CommitPosition(t.Context(), "orders", consumer, 0, openapi.CommitRequest{NextOffset: offset})
		must(t, err)
	}
	commit("audit", 0)
	commit("billing", 0)
	p := openPage(t, g)
	p.waitForText("#delivery-summary", "2 of 2 consumers are behind.")

	p.pointAt(".delivery tbody tr")
	commit("billing", 1)
	p.waitForText("#delivery-summary", "1 of 2 consumers is behind.")
	if got := p.texts(".delivery tbody tr"); len(got) != 1 {
		t.Errorf("Delivery has the rows %q, want one", got)
	}
}
