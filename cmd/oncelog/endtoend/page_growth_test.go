package endtoend

import "testing"

func TestPageSaysWhichPartitionWaits(t *testing.T) {
	g := newPageServer(t)
	growBehindConsumer(g)
	const wait = "waits until partition 0 reaches offset 2"

	p := openPage(t, g)
	p.visit("#/consumers/orders/stock", "stock – oncelog")
	p.waitForText(`[aria-label="partitions"] tbody`, wait)
	p.waitForText("#consumer-waits", "To keep each key in order")
	p.checkAppearance("waiting-partition")

	p.visit("#/story/orders/1/0", "Story of offset 0 – oncelog")
	p.waitForText(`[data-consumer="stock"]`, wait)

	g.oncelog("consumers", "seek", "orders", "stock", "--partition", "0", "--to", "2")
	p.waitUntil(`!document.querySelector("main").textContent.includes("waits until partition")`)
}
