package endtoend

import (
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestPageShowsFiveSimilarFindings(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("sales", 1, openapi.TopicConfig{})
	restarted := g.newManualProducer("sales", 0)
	restarted.mustSend(1, 0, `1`)
	restarted.wantRefused(producer.CodeProducerFenced, 0, 1, `2`)
	for range 112 {
		g.newManualProducer("sales", 0).wantRefused(producer.CodeOutOfOrderSequence, 0, 100_000, `1`)
	}

	p := openPage(t, g)
	p.waitForText("#sentence", "At least 65 producers need attention.")
	p.waitForText(".urgent", "Not listed: 48 older findings about producers.")
	p.waitForText(".urgent", "An old instance")
	p.waitUntil(`document.querySelectorAll(".urgent li").length === 6`)
	p.checkAppearance("fleet-findings")

	p.clickButton(".urgent", "Show 59 more: out-of-order-sequence")
	p.waitUntil(`document.querySelectorAll(".urgent li").length === 65`)
}

func TestPagePagesThroughConsumers(t *testing.T) {
	g := newPageServer(t)
	for n := range 60 {
		topic := fmt.Sprintf("tenant-%02d", n)
		g.createTopic(topic, 1, openapi.TopicConfig{})
		_, err := g.client.CommitPosition(t.Context(), topic, "audit", 0, openapi.CommitRequest{})
		must(t, err)
	}

	p := openPage(t, g)
	p.visit("#/consumers", "Consumers – oncelog")
	p.waitUntil(`document.querySelectorAll("tbody tr").length === 50`)
	const requested = `new Set(performance.getEntriesByType("resource").map((r) => r.name).filter((url) => url.includes("/consumers?"))).size`
	if got := eval[int](p, requested); got != 50 {
		t.Errorf("the page has asked for the consumers of %d topics, want 50", got)
	}

	p.clickButton("main", "Next page")
	p.waitForText("tbody", "tenant-59")
	p.checkAppearance("fleet-consumers")

	eval[bool](p, `Object.assign(document.querySelector("#filter-topic"), {value: "-07"}).dispatchEvent(new Event("input"))`)
	p.waitUntil(`document.querySelectorAll("tbody tr").length === 1`)
	p.waitForText("tbody", "tenant-07")
}

func TestPageShowsTheOwnerOfAProducerName(t *testing.T) {
	g := newPageServer(t)
	admin := g.createToken("--scope", "admin", "--name", "operator")

	// In a Kafka cluster, the name outlasts this test, so no other test may use it.
	owner := g.clientWithToken(g.createToken("--scope", "produce", "--name", "<b>acme"))
	_, err := owner.ClaimProducer(t.Context(), "acme.importer")
	must(t, err)

	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.useToken(admin)
	p.visit("#/producers/acme.importer", "Producer acme.importer – oncelog")
	p.waitForMainText("This name belongs to the tokens named <b>acme.")
	p.saveScreenshot("producer-owner")
}

func TestPageFiltersProducersWithFindingsByTopic(t *testing.T) {
	g := newPageServer(t)
	ids := map[string]string{}
	for _, topic := range []string{"orders", "orders-eu", "fleet"} {
		g.createTopic(topic, 1, openapi.TopicConfig{})
		s := g.newManualProducer(topic, 0)
		s.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, `1`)
		ids[topic] = s.id()
	}

	p := openPage(t, g)
	p.allowFailedRequests.Store(true) // the page tries the text as a topic's whole name first
	p.visit("#/producers", "Producers – oncelog")
	for filter, topic := range map[string]string{"orders": "orders", "FLE": "fleet", "-eu": "orders-eu"} {
		p.fill("#filter-topic", filter)
		p.waitUntil(fmt.Sprintf(`[...document.querySelectorAll("tbody th a")].map((a) => a.textContent).join() === %q`, ids[topic]))
	}
}

func TestPageSaysThatItListsOnlySomeProducersWithFindings(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("sales", 1, openapi.TopicConfig{})
	const pageSize = 100
	for range pageSize + 1 {
		g.newManualProducer("sales", 0).wantRefused(producer.CodeOutOfOrderSequence, 0, 100_000, `1`)
	}

	p := openPage(t, g)
	p.visit("#/producers", "Producers – oncelog")

	p.waitForMainText("Showing the first 100. Search or sort to find others.")
	p.saveScreenshot("fleet-producers")
}
