package endtoend

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
)

// letterRow returns the selector of the row with an index in the list of dead letters.
func letterRow(index int) string {
	return fmt.Sprintf(`[aria-label="Open dead letters"] li:nth-child(%d)`, index+1)
}

// openDeadLetters opens the page of a push that has count dead letters.
func openDeadLetters(t *testing.T, count int) (*serverProcess, *page, *slowTarget) {
	t.Helper()
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	target := makeDeadLetters(t, g, count)

	p := openPage(t, g)
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.waitForText("#letters-open", fmt.Sprint(count, " open"))
	p.waitForText("#sentence", "Dead letters are waiting.") // the headline moves the list when it changes
	return g, p, target
}

// holdPointerOn points at a row's button Dismiss. It returns a function that checks that the button has not moved.
func (p *page) holdPointerOn(row string) (wantStill func()) {
	p.tb.Helper()
	p.pointAt(row + " button:last-child")
	eval[chromedp.Void](p, fmt.Sprintf(`void (window.pointedAt = document.querySelector(%q))`, row+" button:last-child"))
	const top = `Math.round(pointedAt.getBoundingClientRect().top)`
	before := eval[int](p, top)

	return func() {
		p.tb.Helper()
		if now := eval[int](p, top); now != before {
			p.tb.Errorf("the button under the pointer has moved from %d px to %d px, want it still", before, now)
		}
	}
}

func TestPageResendsOnlyLettersThatAreStillOpen(t *testing.T) {
	g, p, target := openDeadLetters(t, 5)
	p.clickButton("main", "Resend all")
	target.awaitResends("0")

	p.clickButton(letterRow(0), "Resend")
	p.clickButton(letterRow(1), "Dismiss")
	p.waitForText(letterRow(1), "was dismissed")
	g.oncelog("dead-letters", "dismiss", "payments", "shop", "--partition", "0", "--offset", "3")
	target.respond(http.StatusOK, http.StatusOK, http.StatusOK, http.StatusOK, http.StatusOK)

	p.waitForText("#letters-report", "3 of 3 dead letters were delivered. 2 others were dismissed or resent meanwhile")
	p.waitUntil(`!document.querySelector('main button[aria-disabled="true"]')`)
	target.awaitResends("0", "2", "4")
}

func TestPageHoldsTheDeadLettersStill(t *testing.T) {
	_, p, target := openDeadLetters(t, 4)
	p.clickButton(letterRow(0), "Resend")
	wantStill := p.holdPointerOn(letterRow(1))

	target.respond(http.StatusOK)
	p.waitForText("#letters-open", "3 open")
	p.waitForText(heldNote, "paused while the pointer is on it")
	p.waitForText(letterRow(0), "was delivered")
	wantStill()
	p.saveScreenshot("letters-held")

	p.pointAt("h1")
	p.waitForText("#letters-report", "Offset 0 of partition 0 (cus_0) was delivered")
	p.waitForText(letterRow(0), "cus_1")

	// Nor does a result move the rows, in the list or above it.
	p.clickButton(letterRow(0), "Resend")
	wantStill = p.holdPointerOn(letterRow(1))
	target.respond(http.StatusUnprocessableEntity)
	p.waitForText(letterRow(0), "has failed again")
	wantStill()

	p.clickButton("main", "Resend all")
	wantStill = p.holdPointerOn(letterRow(1))
	target.respond(http.StatusOK, http.StatusUnprocessableEntity, http.StatusUnprocessableEntity)
	p.waitForText("#letters-report", "1 of 3 dead letters was delivered.")
	p.waitForText("#letters-open", "2 open")
	wantStill()
}

// wantInView waits until an element with the given text is wholly inside the window.
func (p *page) wantInView(selector, words string) {
	p.tb.Helper()
	p.waitForText(selector, words)
	p.waitUntil(fmt.Sprintf(`(({ top, bottom, height }) => height > 0 && top >= -1 && bottom <= innerHeight + 1)(
		document.querySelector(%q).getBoundingClientRect())`, selector))
}

func TestPageShowsAResultBesideItsRow(t *testing.T) {
	g, p, target := openDeadLetters(t, 15)
	target.respond(http.StatusUnprocessableEntity)
	p.clickButton(letterRow(12), "Resend")
	p.wantInView(letterRow(12)+" .note", "has failed again (422)")
	p.pointAt("h1")
	p.checkAppearance("letter-result")

	p.allowFailedRequests.Store(true)
	g.kill()
	p.clickButton(letterRow(14), "Dismiss")
	p.wantInView(letterRow(14)+" .note", "the request got no response")
	g.start()
}

func TestPageShowsTheResultOfMovingADistantPartition(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 40, openapi.TopicConfig{})
	g.appendRecords("orders", 39, textRecord("paid"))
	_, err := g.client.CommitPosition(t.Context(), "orders", "billing", 39, openapi.CommitRequest{NextOffset: 1})
	must(t, err)
	p := openPage(t, g)
	p.visit("#/consumers/orders/billing", "billing – oncelog")

	p.clickButton("tbody tr:last-child", "Move…")
	p.fill("#move-offset", "0")
	p.clickButton("dialog", "Move")

	p.wantInView(`[role="status"] > #move-result`, "Partition 39 was moved")
}

func (p *page) wantButtons(within string, want ...string) {
	p.tb.Helper()
	eventually(p.tb, func() error {
		got := eval[[]string](p, fmt.Sprintf(
			`[...document.querySelectorAll(%q)].filter((b) => b.checkVisibility()).map((b) => b.textContent)`, within+" button"))
		return errorUnless(slices.Equal(got, want), "%s has the buttons %q, want %q", within, got, want)
	})
}

func TestPageOffersNoResendOfAnErasedRecord(t *testing.T) {
	skipPageTestOnKafka(t, "erases no records")
	g, p, _ := openDeadLetters(t, 2)
	p.allowFailedRequests.Store(true) // the page asks for a trimmed record

	g.oncelog("topic", "erase", "payments", "--partition", "0", "--offset", "0")
	p.waitForText(letterRow(0), "p0 #0")
	p.wantButtons(`[aria-label="Dead letters"]`, "Resend all", "Dismiss all…", "Dismiss", "Resend", "Dismiss")
	p.waitForMainText("The original record was erased.")

	g.oncelog("dead-letters", "dismiss", "payments", "shop", "--partition", "0", "--offset", "1")
	p.wantButtons(`[aria-label="Dead letters"]`, "Dismiss all…", "Dismiss")

	// After a trim, only the dead letter still shows the erasure.
	g.oncelog("topic", "trim", "payments", "--partition", "0", "--before", "1")
	eval[string](p, `location.hash = "#/story/payments/0/0"`)
	p.waitForText(`[data-consumer="shop"]`, "Became a dead letter")
	p.wantButtons(`[data-consumer="shop"]`)
}

func TestPageTellsAFailedResendFromARecordsHistory(t *testing.T) {
	g, p, target := openDeadLetters(t, 1)
	const shop = `[data-consumer="shop"]`
	target.respond(http.StatusOK)
	g.oncelog("push", "resend", "payments", "shop", "--all")
	g.appendEvents("payments", 1)
	target.awaitResends("0", "1")
	target.respond(http.StatusOK)

	eval[string](p, `location.hash = "#/story/payments/0/1"`)
	p.waitForText(shop+" .tag", "delivered")
	target.respond(http.StatusUnprocessableEntity)
	p.clickButton(shop, "Resend")
	p.clickButton("dialog", "Send again")
	p.waitForText(shop+" .note", "Offset 1 of partition 0 could not be resent (422).")
	p.waitForText(shop, "The target has accepted it. Last attempt on")
	p.checkAppearance("story-failed-resend")

	p.allowFailedRequests.Store(true)
	g.restart(false)
	eval[string](p, `location.hash = "#/story/payments/0/0"`)
	p.waitForText(shop+" .tag", "resent")
	p.waitForMainText("The response that made it a dead letter: no such customer")
	p.checkAppearance("story-after-restart")
}

func TestPageNamesTheRecordThatBlocksAPush(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	target := httptest.NewServer(&brokenHandler{})
	t.Cleanup(target.Close)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.appendRecords("payments", 0, jsonRecord("anna", "1"), jsonRecord("ben", "2"))
	g.putPush("payments", "shop", openapi.PushRequest{URL: target.URL})

	p := openPage(t, g)
	eval[string](p, `location.hash = "#/story/payments/0/1"`)

	p.waitForMainText("The push is blocked by offset 0, which keeps failing.")
	p.click(`[data-consumer="shop"] a[href="#/story/payments/0/0"]`)
	p.waitForText(`[data-consumer="shop"] .tag`, "failing")
	g.wantOutputContains(0, "story payments --partition 0 --offset 1", "blocked by offset 0")
}
