package endtoend

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
)

// TestPageCopiesACommandForThisServer runs a copied command as it stands. The server is not at the default address.
func TestPageCopiesACommandForThisServer(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.createTopic("failed", 1, openapi.TopicConfig{})
	g.putPush("payments", "-shop", openapi.PushRequest{
		URL: respondingPushTarget(t, 0, alwaysStatus(422)), DeadLetterTopic: "failed", MaxAttempts: new(1),
	})
	g.appendEvents("payments", 1)

	p := openPage(t, g)
	p.waitForText(".urgent", `Consumer "-shop"Topic "payments"`)
	p.waitForText(".urgent", "oncelog dead-letters list")

	command := p.copyWithButton(".urgent", "Copy")
	if want := "oncelog dead-letters list --url " + g.url + " -- payments -shop"; command != want {
		t.Fatalf("the copied command is %q, want %q", command, want)
	}

	if out, err := exec.Command("sh", "-c", command).CombinedOutput(); err != nil || !strings.Contains(string(out), "422") {
		t.Errorf("%s = %v, want success and a dead letter with the status 422; output:\n%s", command, err, out)
	}
}

// TestPageLeavesUnknownRatesEmpty: a rate needs two loads, and the first shows neither a dash nor a zero.
func TestPageLeavesUnknownRatesEmpty(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})

	p := openPage(t, g)
	p.waitForText("#live", "live")
	eval[chromedp.Void](p, `new MutationObserver(() => window.rates?.add(document.querySelector('td[data-column="rate"]')?.textContent))
		.observe(document.body, { subtree: true, childList: true })`)
	eval[chromedp.Void](p, `{ window.rates = new Set([undefined]); }`)
	p.visit("#/topics", "Topics – oncelog")
	p.waitUntil(`JSON.stringify([...rates]) === '[null,"","0"]'`)
}

// TestPageRefusesAnAmbiguousDate: in much of the world, 05-03-2026 is not in May.
func TestPageRefusesAnAmbiguousDate(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	p := openPage(t, g)
	p.visit("#/topics/orders?q=from=05-03-2026", "orders – oncelog")
	p.waitForMainText("Nothing was searched. In from=05-03-2026, enter a time such as")
	p.search("from=2026-03-05")
	p.waitForMainText("the arrival time is 2026-03-05 00:00:00 or later")
}
