package endtoend

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestPageShowsRefusals(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.waitForText("#sentence", "Ready.")

	eval[chromedp.Void](p, `(async () => {
		await fetch("wp-login.php", { method: "POST" });
		await fetch("topics/payments/batches", { method: "POST" });
		await fetch("topics/payments/partitions/0/batches", { method: "POST", headers: { "Content-Type": "application/json" }, body: '{"<b>bold</b> oncelog topic delete":1}' });
		for (let i = 0; i < 40; i++) await fetch("topics/paymnets/records", { method: "POST", body: "x" });
	})()`)

	p.waitForText("#sentence", "42 appends were refused.")
	p.waitForText(".urgent", `40 appends to topic "paymnets" were refused: 404 unknown-topic.`)
	p.waitForText(".urgent", "<b>bold</b> oncelog topic delete")
	if commands := strings.Join(p.texts(".inline-command"), " "); strings.Contains(commands, "delete") {
		t.Errorf("got the commands %q, want none made from the text of a refused request", commands)
	}
	p.waitForText(`[data-total="refused"]`, "42")
	p.waitForText(`[aria-label="Recent events"]`, "One request from an unknown client")
	eval[chromedp.Void](p, axeScript(t))

	for _, width := range []int64{1440, 390} {
		for _, theme := range []string{"light", "dark"} {
			p.setViewport(width, 900)
			p.setTheme(theme)
			p.wantNoOverflow("refusals")
			p.saveScreenshot(fmt.Sprintf("refusals-%d-%s", width, theme))
		}
	}
	p.wantAccessible("refusals")
	p.waitUntil(`(document.querySelector(".urgent .links button")?.click(), document.querySelector("#verdict").dataset.level === "ok")`)
	p.waitForText("#sentence", "Nothing new needs attention.")
}

func TestPageShowsFindingsWithTheirTopicAndPartition(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("stock", 8, openapi.TopicConfig{})
	g.createTopic("orders", 1, openapi.TopicConfig{})
	for partition := range 4 {
		till := g.newManualProducer("stock", partition)
		till.mustSend(0, 0, paidOrderJSON)
		till.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, paidOrderJSON)
	}

	const panel = `document.querySelector('[aria-label="Findings"]')`
	p := openPage(t, g)
	p.waitForText("#sentence", "4 producers need attention.")
	p.waitForText("#advice", "The list below has the details")

	p.setViewport(390, 740)
	p.visit("#/topics/stock", "stock – oncelog")
	p.waitUntil(panel + `.querySelectorAll("li").length === 3`)
	// A server with a bucket shows a line about it above every view.
	p.waitUntil(panel + `.getBoundingClientRect().bottom < innerHeight + document.querySelector("#bucket").offsetHeight`)
	p.checkAppearance("topic-findings")
	p.clickButton(".urgent", "Show all 4")
	p.waitUntil(panel + `.querySelectorAll("li").length === 4`)

	for hash, title := range map[string]string{"#/topics/orders": "orders", "#/topics/stock/7": "stock/7"} {
		p.visit(hash, title+" – oncelog")
		if !eval[bool](p, panel+`.hidden`) {
			t.Errorf("%s shows the findings %q, want none", title, p.texts(".findings li"))
		}
	}

	p.visit("#/topics/stock/2", "stock/2 – oncelog")
	if got := p.texts(".urgent summary"); len(got) != 1 || !strings.Contains(got[0], "gap in partition 2") {
		t.Errorf("partition 2 shows the findings %q, want only its own gap", got)
	}
	p.click(".urgent summary")
	p.checkAppearance("partition-findings")

	// The records are still missing, so the finding stays.
	p.clickButton(".urgent", "Mark as seen")
	p.waitForText(`[aria-label="Findings"]:not(.urgent, [hidden])`, "are missing")
}

// The search finds a topic beyond the 1,000 that the page loads at most.
func TestPageSearchesAllTopics(t *testing.T) {
	g := newPageServer(t)
	var all sync.WaitGroup
	for i := range 50 {
		all.Go(func() {
			for j := range 21 {
				g.createTopic(fmt.Sprintf("customer-%02d-%02d", i, j), 1, openapi.TopicConfig{})
			}
		})
	}
	all.Wait()

	p := openPage(t, g)
	p.visit("#/topics", "Topics – oncelog")
	p.waitForText("main", "Showing the first 100.")

	search := chromedp.CSS(`[aria-label="Search topics"]`)
	p.do(chromedp.SendKeys(search, "R-49-20"))
	p.waitUntil(`document.querySelector("tbody").rows.length === 1 && document.querySelector("tbody th").textContent === "customer-49-20"`)
	p.do(chromedp.SendKeys(search, "x"))
	p.waitForText("main", "Nothing matches.")
}
