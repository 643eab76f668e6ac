package endtoend

import (
	"net/http"
	"testing"
	"time"
)

const phoneWidth, phoneHeight = 390, 844

// layoutOfLetters returns the upper edges of the dead letters' cards in the document.
func (p *page) layoutOfLetters() string {
	p.tb.Helper()
	return eval[string](p, `[...document.querySelectorAll('[aria-label="Open dead letters"] li')]
		.map((row) => Math.round(row.getBoundingClientRect().top + scrollY)).join()`)
}

func TestPageKeepsATappedLetterInItsPlace(t *testing.T) {
	g, p, target := openDeadLetters(t, 8)
	p.setViewport(phoneWidth, phoneHeight)
	p.recordWrites()
	x, y := p.centerOf(letterRow(4) + " button:last-child")
	layout := p.layoutOfLetters()

	p.tapAt(x, y, time.Now())
	p.waitForText("#letters-open", "7 open")
	p.wantInView(letterRow(4)+" .note", "(cus_4) was dismissed.")
	p.tapAt(x, y, time.Now().Add(time.Minute)) // too late to count as a double tap
	p.saveScreenshot("letter-tapped")

	target.respond(http.StatusOK)
	p.tap(letterRow(5) + " button:first-child")
	p.waitForText("#letters-open", "6 open")
	p.wantInView(letterRow(5)+" .note", "(cus_5) was delivered")

	if got := p.layoutOfLetters(); got != layout {
		t.Errorf("the cards have moved from %s px to %s px, want them still", layout, got)
	}
	p.wantWrites("POST dismiss, POST resend")
	g.awaitOpenDeadLetters("payments", 6)
}

func TestPageKeepsTheLastTappedLetterInItsPlace(t *testing.T) {
	_, p, _ := openDeadLetters(t, 1)
	p.setViewport(phoneWidth, phoneHeight)

	p.tap(firstDismissButton)

	p.waitForText("#letters-open", "0 open")
	p.wantInView(letterRow(0)+" .note", "was dismissed.")
	p.wantButtons(`[aria-label="Dead letters"]`)
	p.checkAppearance("last-letter-tapped")
}

func TestPageActsOnceOnADoubleTap(t *testing.T) {
	_, p, _ := startIncident(t, 0)
	p.setViewport(phoneWidth, phoneHeight)
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.waitForText("#push-pause", "Pause")
	p.recordWrites()
	x, y := p.centerOf("#push-pause")

	first := time.Now()
	p.tapAt(x, y, first)
	p.waitForText("#push-pause", "Resume")
	p.tapAt(x, y, first.Add(400*time.Millisecond))
	p.tapAt(x, y, first.Add(2*time.Second))

	p.waitForText("#push-pause", "Pause")
	p.wantWrites("PATCH push, PATCH push")
}
