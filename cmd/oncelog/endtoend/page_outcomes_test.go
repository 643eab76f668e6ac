package endtoend

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// TestPageShowsWhatAConsumerHasNotFinished: a worker has finished the first record of cus_7 and those of cus_8, and is stuck
// on the second of cus_7.
func TestPageShowsWhatAConsumerHasNotFinished(t *testing.T) {
	g := newPageServer(t)
	g.oncelog("topic", "create", "orders")
	for _, key := range []string{"cus_7", "cus_7", "cus_8", "cus_7", "cus_8"} {
		g.appendRecords("orders", 0, jsonRecord(key, `{}`))
	}
	claims, err := g.client.Claim(t.Context(), "orders", "billing", openapi.ClaimRequest{Member: "m"})
	must(t, err)
	_, err = g.client.CommitPosition(t.Context(), "orders", "billing", 0, openapi.CommitRequest{
		NextOffset: 1, Generation: &claims[0].Generation, Done: "2,4",
	})
	must(t, err)

	story := fetchText(g.url + "/topics/orders/story?partition=0&offset=3&brief=true")
	if !strings.Contains(story, "waiting") || strings.Contains(story, "behind") {
		t.Errorf(`the brief story is %s, want "waiting" and no "behind"`, story)
	}

	p := openPage(t, g)
	const marks = `[...document.querySelectorAll(".record-mark")].map((e) => e.dataset.offset + e.textContent).sort().join()`
	p.visit("#/topics/orders?q=key%3Dcus_7", "orders – oncelog")
	p.waitUntil(marks + ` === "0billing: handled,1billing: waiting,3billing: waiting"`)
	p.checkAppearance("unfinished")

	eval[string](p, `location.hash = "#/story/orders/0/3"`)
	p.waitForText(`[data-consumer="billing"] a[href="#/story/orders/0/1"]`, "offset 1")
	p.checkAppearance("behind")

	p.visit("#/consumers/orders/billing", "billing – oncelog")
	p.clickButton("main", "Move…")
	unit := wordsForStore("record", "offset")
	p.waitForText("dialog", "2 "+unit+"s are waiting. 2 later "+unit+"s are already processed.")
	repeats := `"billing" will receive ` + wordsForStore("2 records", "the records at 2 offsets") + " again."
	for _, move := range [][2]string{{"1", repeats}, {"3", "This skips 1 " + unit + ","}} {
		eval[bool](p,
			`{ const input = document.querySelector("#move-offset"); input.value = `+move[0]+`; input.dispatchEvent(new Event("input")) }`)
		p.waitForText("#move-consequence", move[1])
	}
	p.clickButton("dialog", "Move")
	p.waitUntil(`!document.querySelector("dialog")`)

	p.visit("#/topics/orders?q=key%3Dcus_7", "orders – oncelog")
	p.waitUntil(marks + ` === "0billing: handled,1billing: skipped,3billing: waiting"`)
	eval[string](p, `location.hash = "#/story/orders/0/2"`)
	p.waitForText(`[data-consumer="billing"] .tag.good`, "handled")
}
