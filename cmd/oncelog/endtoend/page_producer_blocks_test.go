package endtoend

import (
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestPageExplainsANextIDBeyondTheReservedOnes(t *testing.T) {
	skipPageTestOnKafka(t, "has no blocks of producer ids")
	g := newPageServer(t)
	_, err := g.client.ClaimProducer(t.Context(), "importer") // its block is only for named producers
	must(t, err)

	p := openPage(t, g)
	p.visit("#/producers", "Producers – oncelog")
	p.waitForMainText("Your next id is not reserved yet.")

	g.newManualProducer("orders", 0)
	p.waitUntil(`document.querySelector("#new-block").hidden`)
}

func TestPageShowsProducerBlocks(t *testing.T) {
	skipPageTestOnKafka(t, "has no blocks of producer ids")
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	first := g.newManualProducer("orders", 0)
	first.mustSend(0, 0, paidOrderJSON)
	g.restart(false)

	const nextID = `[data-fact="Your next id"]`
	p := openPage(t, g)
	p.visit("#/producers", "Producers – oncelog")
	p.waitForText(nextID, "after a random jump")
	p.waitForText(".id-blocks", fmt.Sprintf("%d–%dReserved for unnamed producers. It issues no more ids.", first.pid, first.pid+999))
	p.waitForMainText("it skips a random range")

	pid := g.newManualProducer("orders", 0).pid
	p.waitForText(nextID, fmt.Sprint(pid+1))
	p.waitForText(".id-blocks", fmt.Sprintf("%d–%dSkipped.", first.pid+1000, pid-1))
	p.checkAppearance("producer-blocks")

	for range 40 {
		g.newManualProducer("orders", 0).mustSend(0, 0, paidOrderJSON)
	}
	p.waitUntil(`document.querySelectorAll("tbody tr").length === 41`)
	p.clickButton("main", "Go to the blocks of ids")
	p.waitUntil(`document.querySelector(".id-blocks").getBoundingClientRect().top < innerHeight`)
}
