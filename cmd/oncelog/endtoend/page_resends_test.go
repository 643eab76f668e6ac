package endtoend

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/oncelog/oncelog/openapi"
)

func TestPageReloadLetsAResendFinish(t *testing.T) {
	g, p, target := openDeadLetters(t, 2)
	p.clickButton(letterRow(0), "Resend")
	target.awaitResends("0")

	p.do(chromedp.Reload())
	p.waitForText("#letters-open", "2 open")
	target.respond(http.StatusOK)

	p.waitForText(`[aria-label="attempts"]`, "Delivered (200)")
	p.wantNoMainText("the push was stopped")
	g.awaitOpenDeadLetters("payments", 1)
}

func TestPageShowsTheErrorsOfAFailedResendAll(t *testing.T) {
	_, p, target := openDeadLetters(t, 2)
	target.respond(http.StatusBadRequest)
	p.clickButton(letterRow(0), "Resend")
	p.waitForText(letterRow(0), "has failed again (400)")
	wantNewErrors := func() {
		t.Helper()
		for row := range 2 {
			p.waitForText(letterRow(row), "HTTP 409, when it was resent")
			p.waitForText(letterRow(row)+" samp", "Conflict")
		}
		p.waitUntil(`!/\b(400|422)\b|no such customer/.test(document.querySelector(".cases").textContent)`)
	}

	target.respond(http.StatusConflict, http.StatusConflict)
	p.clickButton("main", "Resend all")
	wantNewErrors()

	p.do(chromedp.Reload())
	wantNewErrors()
}

func TestPageOffersNoResendWhileAPushIsPaused(t *testing.T) {
	g, p, _ := openDeadLetters(t, 1)
	const letters, shop = `[aria-label="Dead letters"]`, `[data-consumer="shop"]`
	g.oncelog("push", "pause", "payments", "shop")
	p.waitForText(letters, "The push is paused. Resume it")
	p.wantButtons(letters, "Dismiss all…", "Dismiss")

	eval[string](p, `location.hash = "#/story/payments/0/0"`)
	p.waitForText(shop, "The push is paused.")
	p.wantButtons(shop)

	g.oncelog("push", "resume", "payments", "shop")
	p.wantButtons(shop, "Resend")
}

func TestPageSaysWhyARecordWaits(t *testing.T) {
	g, p, _ := openDeadLetters(t, 1)
	g.oncelog("push", "pause", "payments", "shop")
	_, err := g.client.CommitPosition(t.Context(), "payments", "billing", 0, openapi.CommitRequest{NextOffset: 0})
	must(t, err)
	g.appendEvents("payments", 1)

	eval[string](p, `location.hash = "#/story/payments/0/1"`)
	p.waitForText(`[data-consumer="shop"]`, "The push is paused, so the record waits")
	p.waitForText(`[data-consumer="billing"]`, "The consumer has no worker")
	g.wantOutputContains(0, "story payments --partition 0 --offset 1", "the push is paused", "the consumer has no worker")

	_, err = g.client.Claim(t.Context(), "payments", "billing", openapi.ClaimRequest{Member: "m"})
	must(t, err)
	p.waitForText(`[data-consumer="billing"]`, "The consumer has not processed it yet.")
}

func TestPageAsksBeforeAStoryDeliversARecordTwice(t *testing.T) {
	_, p, target := openDeadLetters(t, 1)
	const shop = `[data-consumer="shop"]`
	eval[string](p, `location.hash = "#/story/payments/0/0"`)
	p.wantButtons(shop, "Resend")
	p.recordWrites()

	target.respond(http.StatusOK)
	p.do(chromedp.SendKeys(chromedp.CSS(shop+" button"), kb.Enter))
	p.waitForText(shop+" .tag", "resent")

	// The second Enter opens the question, and the third cancels it.
	p.do(chromedp.KeyEvent(kb.Enter))
	p.waitForText("dialog", "once more?")
	p.do(chromedp.KeyEvent(kb.Enter))
	p.waitUntil(`!document.querySelector("dialog")`)
	p.wantWrites("POST resend")

	p.clickButton(shop, "Resend")
	p.clickButton("dialog", "Send again")
	target.awaitResends("0", "0")
	target.respond(http.StatusOK)
}

func TestPagePromisesNoDeadLetterAfterCountingHasStopped(t *testing.T) {
	for name, concurrency := range map[string]int{"one at a time": 1, "concurrent": 8} {
		t.Run(name, func(t *testing.T) {
			g := newPageServer(t, "--push-allow", "127.0.0.1")
			target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				panic(http.ErrAbortHandler) // this closes the connection
			}))
			t.Cleanup(target.Close)
			g.createTopic("payments", 1, openapi.TopicConfig{})
			g.createTopic("payments-failed", 1, openapi.TopicConfig{})
			g.appendEvents("payments", 5)
			g.putPush("payments", "shop", openapi.PushRequest{
				URL: target.URL, DeadLetterTopic: "payments-failed", MaxAttempts: new(1), Concurrency: &concurrency,
			})

			p := openPage(t, g)
			p.visit("#/consumers/payments/shop", "shop – oncelog")

			p.waitForText("#letters-open", "1 open")
			p.waitForText("main", "counting has stopped until the target responds")
			p.wantNoMainText("becomes a dead letter")
			p.saveScreenshot("counting-stopped-" + name)
		})
	}
}

func TestPageAsksBeforeItFirstResendsADeliveredRecord(t *testing.T) {
	g, p, target := openDeadLetters(t, 2)
	const shop = `[data-consumer="shop"]`
	target.respond(http.StatusOK, http.StatusOK)
	g.oncelog("push", "resend", "payments", "shop", "--partition", "0", "--offset", "0")
	g.oncelog("dead-letters", "dismiss", "payments", "shop", "--partition", "0", "--offset", "1")
	g.appendEvents("payments", 1)
	p.recordWrites()

	for offset, state := range map[string]string{"0": "resent", "2": "delivered"} {
		eval[string](p, `location.hash = "#/story/payments/0/`+offset+`"`)
		p.waitForText(shop+" .tag", state)
		p.clickButton(shop, "Resend")
		p.waitForText("dialog", "once more?")
		p.clickButton("dialog", "Cancel")
	}
	p.wantWrites("")

	// The target has never accepted the dismissed record, so there is nothing to ask.
	eval[string](p, `location.hash = "#/story/payments/0/1"`)
	p.waitForText(shop+" .tag", "dismissed")
	target.respond(http.StatusOK)
	p.clickButton(shop, "Resend")
	p.waitForText(shop+" .note", "was delivered")
}

func TestPageSaysThatALetterWasDismissedDuringItsResend(t *testing.T) {
	g, p, target := openDeadLetters(t, 3)
	failOnceDismissed := func(offset string) {
		g.oncelog("dead-letters", "dismiss", "payments", "shop", "--partition", "0", "--offset", offset)
		target.respond(http.StatusUnprocessableEntity)
	}

	p.clickButton(letterRow(0), "Resend")
	target.awaitResends("0")
	p.clickButton(letterRow(0), "Dismiss")
	p.waitForMainText("(cus_0) was dismissed.")
	target.respond(http.StatusUnprocessableEntity)
	p.waitForMainText("(cus_0) was dismissed or resent meanwhile. This resend failed (422).")
	p.wantNoMainText("has failed again")
	p.checkAppearance("dismissed-during-resend")

	eval[string](p, `location.hash = "#/story/payments/0/1"`)
	p.clickButton(`[data-consumer="shop"]`, "Resend")
	target.awaitResends("0", "1")
	failOnceDismissed("1")
	p.waitForMainText("Offset 1 of partition 0 was dismissed or resent meanwhile")

	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.clickButton("main", "Resend all")
	target.awaitResends("0", "1", "2")
	failOnceDismissed("2")
	p.waitForText("#letters-report", "dismissed or resent meanwhile")
	p.wantNoMainText("has failed again")
}
