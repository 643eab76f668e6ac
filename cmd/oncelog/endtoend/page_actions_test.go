package endtoend

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/oncelog/oncelog/openapi"
)

const (
	firstResendButton  = `[aria-label="Open dead letters"] li:first-child button:first-child`
	firstDismissButton = `[aria-label="Open dead letters"] li:first-child button:last-child`
)

// The second click of a double click can come after the first has taken effect, and then hits the next row.
func TestPageActsOnceOnADoubleClick(t *testing.T) {
	_, p, handler := startIncident(t, 4)
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.waitForText("#letters-open", "4 open")
	p.recordWrites()

	p.click(firstDismissButton)
	p.waitForText("#letters-open", "3 open")
	p.pointAt("h1") // the list holds its rows still until the pointer leaves
	p.waitForText(letterRow(0), "evt_1")
	p.clickSecondTime(firstDismissButton)
	p.waitForText("#letters-report", "Offset 0 of partition 0 (evt_0) was dismissed.")

	handler.repair()
	p.click(firstResendButton)
	p.waitForText("#letters-open", "2 open")
	p.pointAt("h1")
	p.waitForText(letterRow(0), "evt_2")
	p.clickSecondTime(firstResendButton)
	p.waitForText("#letters-report", "(evt_1) was delivered")

	p.clickButton("main", "Dismiss all…")
	p.clickSecondTime("dialog .danger")
	p.clickButton("dialog", "Cancel")
	p.wantWrites("POST dismiss, POST resend")
	handler.wantResent(t, 1)
}

func TestPageDismissesOnlyTheLettersThatItAskedAbout(t *testing.T) {
	g, p, _ := startIncident(t, 3)
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.waitForText("#letters-open", "3 open")
	p.clickButton("main", "Dismiss all…")
	p.waitForText("dialog", "Dismiss 3 dead letters")

	for _, id := range []string{"late_1", "late_2"} {
		newHookSender(t, "standard").wantStatus(http.StatusOK, g.url+"/hooks/payments", id, paidOrderJSON, time.Now())
	}
	p.waitForText("#letters-open", "5 open")
	p.clickButton("dialog", "Dismiss all")

	p.waitForText("#letters-report", "3 dead letters were dismissed.")
	p.waitUntil(`[...document.querySelectorAll(".cases li > a")].map((a) => a.textContent).join() === "late_1,late_2"`)
}

func TestPageAsksAgainIfAConsumerHasMoved(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendEvents("orders", 200)
	moveTo := func(offset int64) {
		t.Helper()
		_, err := g.client.CommitPosition(t.Context(), "orders", "billing", 0, openapi.CommitRequest{NextOffset: offset, Rewind: true})
		must(t, err)
	}
	moveTo(100)
	p := openPage(t, g)
	p.visit("#/consumers/orders/billing", "billing – oncelog")
	p.recordWrites()

	p.clickButton("main", "Move…")
	p.waitUntil(`document.activeElement.id === "move-offset"`)
	p.waitForText("dialog", wordsForStore("100 records are waiting", "100 offsets are waiting"))
	p.do(chromedp.KeyEvent(kb.Enter))
	p.fill("#move-offset", "0")
	p.waitForText("#move-consequence", wordsForStore("will receive 100 records again.", "will receive the records at 100 offsets again."))

	moveTo(178)
	p.clickButton("dialog", "Move")
	p.waitForText("#move-consequence", wordsForStore("178 records", "178 offsets")+" again, and also")
	p.do(chromedp.KeyEvent(kb.Enter))

	// Now the position goes back, so that the same offset would skip records.
	p.fill("#move-offset", "50")
	moveTo(20)
	p.clickButton("dialog", "Move")
	p.waitForText("#move-consequence", "This skips up to 30 "+wordsForStore("records", "offsets"))
	p.wantWrites("")

	moveTo(25)
	p.clickButton("dialog", "Move")
	p.waitForText("#move-result", summaryForStore("Partition 0 was moved to offset 50, which skips 25 records."))
	p.waitForText(`[data-column="next"]`, "50")
}

// A note about an action that has failed is never updated, so it must not describe the present.
func TestPageReportsFailedActionsAsPast(t *testing.T) {
	g, p, _ := startIncident(t, 1)
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.clickButton("main", "Pause")
	p.waitForText("#push-state", "paused")
	eval[chromedp.Void](p, fmt.Sprintf(`document.querySelector(%q).click()`, firstResendButton)) // as if it were not hidden yet
	p.waitForText(letterRow(0), "the record was not sent, because the push was paused")

	p.clickButton("main", "Resume")
	p.waitUntil(`!/is paused/.test(document.querySelector("main").innerText)`)

	g.kill()
	p.click(firstDismissButton)
	p.waitForText(letterRow(0), "the request got no response")
	g.start()
	p.waitForText("#live", "live")
	p.waitUntil(`!document.body.innerText.includes("not responding")`)
}

func TestPageSaysHowManySnapshotsItHasTaken(t *testing.T) {
	skipPageTestOnKafka(t, "takes no snapshots")
	g := newPageServer(t)
	p := openPage(t, g)
	p.visit("#/snapshots", "Snapshots – oncelog")
	p.clickButton("main", "Take snapshots")
	p.waitForMainText("No snapshot was taken, because there are no topics yet.")

	g.createTopic("orders", 2, openapi.TopicConfig{})
	p.clickButton("main", "Take snapshots")
	p.waitForMainText("2 snapshots were taken.")
}

func TestPageErasesNothingInANewTopicOfTheSameName(t *testing.T) {
	skipPageTestOnKafka(t, "erases no records")
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendTexts("orders", "old")
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	eval[string](p, `location.hash = "#/story/orders/0/0"`)
	p.clickButton("main", "Erase…")

	must(t, g.client.DeleteTopic(t.Context(), "orders"))
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendTexts("orders", "new")
	p.clickButton("dialog", "Erase")

	p.waitForMainText("the request failed")
	g.awaitValues("orders", "new\n")
}
