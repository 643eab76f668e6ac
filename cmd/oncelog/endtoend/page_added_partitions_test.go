package endtoend

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestPageSaysThatAddedPartitionsWaitForAFailingRecord(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendEvents("orders", 20)
	g.putPush("orders", "shop", openapi.PushRequest{URL: respondingPushTarget(t, 0, notFoundForCus7), Concurrency: new(8)})
	g.oncelog("topic", "update", "orders", "--partitions", "4")
	g.appendRecords("orders", 1, jsonRecord("anna", "1"))
	g.appendRecords("orders", 3, jsonRecord("ben", "2"))

	p := openPage(t, g)
	p.visit("#/consumers/orders/shop", "shop – oncelog")
	p.waitForText("#push-obstacles", "It also holds up all records in the added partitions 1 and 3")
	p.waitForText(`[aria-label="partitions"] [data-label="State"]:not(:empty)`, "waits until partition 0 reaches offset 20")
	p.waitUntil(`![...document.querySelectorAll('[data-label="Leased to"]')].some((e) => e.textContent.includes("waits"))`)
	p.checkAppearance("push-holds-added-partitions")

	p.visit("#/story/orders/3/0", "Story of offset 0 – oncelog")
	p.waitForMainText("That partition is held up by offset 7, which keeps failing.")
	p.checkAppearance("story-in-added-partition")
	p.click(`[data-consumer="shop"] a[href="#/story/orders/0/7"]`)
	p.waitForText(`[data-consumer="shop"] .tag`, "failing")
	g.wantOutputContains(0, "story orders --partition 3 --offset 0", "offset 7 of partition 0 keeps failing")

	p.visit("#/consumers/orders/shop", "shop – oncelog")
	p.waitUntil(`document.querySelector('[data-label="State"]').checkVisibility()`)
	g.oncelog("consumers", "seek", "orders", "shop", "--partition", "0", "--to", "20")
	p.waitUntil(`!document.querySelector('[data-label="State"]').checkVisibility()`)
	p.waitUntil(`!document.querySelector("main").innerText.includes("holds up")`)
}

func TestPageSaysToMoveTheParentOfAnAddedPartitionFirst(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 2, openapi.TopicConfig{})
	g.appendRecords("orders", 0, textRecord("placed"))
	g.oncelog("topic", "update", "orders", "--partitions", "4")
	g.appendRecords("orders", 2, textRecord("paid"))
	g.oncelog("topic", "update", "orders", "--partitions", "8")
	g.oncelog("consumers", "seek", "orders", "stock", "--to", "latest")
	p := openPage(t, g)
	p.visit("#/consumers/orders/stock", "stock – oncelog")

	// Partition 3 has no parent with older records, because partition 1 was empty.
	for partition, want := range map[int]string{0: "", 2: "partition 0", 3: "", 4: "partition 0", 6: "partitions 0 and 2"} {
		p.clickButton(fmt.Sprintf(`tr:has([href="#/topics/orders/%d"])`, partition), "Move…")
		p.waitForText("dialog", fmt.Sprint("in partition ", partition))

		got := strings.Join(p.texts("#move-parents"), "")
		if (got == "") != (want == "") || want != "" && !strings.Contains(got, "move "+want+" back first") {
			t.Errorf("the dialog of partition %d advises %q, want to move %q first", partition, got, want)
		}
		if partition == 6 {
			p.checkAppearance("move-added-partition")
		}
		p.clickButton("dialog", "Cancel")
		p.waitUntil(`!document.querySelector("dialog")`)
	}
}
