package endtoend

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestPageGivesTheReasonForEachRefusedToken(t *testing.T) {
	g := newPageServerWithAuth(t)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.waitForText("#sentence", "This server requires a token.")

	for _, token := range []string{"wrong", "also-wrong"} {
		p.fill("#token", token)
		p.clickButton("main", "Sign in")
		p.waitUntil(`document.querySelector("#token").value === "" && document.querySelector("#token-refusal").checkVisibility()`)
		p.waitForText("#token-refusal", eval[string](p,
			`fetch("events", { headers: { Authorization: "Bearer `+token+`" } }).then((r) => r.json()).then((p) => p.detail)`))
		if !eval[bool](p, `document.querySelector("#sign-out").hidden`) {
			t.Error("the page offers to sign out, although nobody has signed in")
		}
	}

	p.fill("#token", g.createToken("--scope", "produce"))
	p.clickButton("main", "Sign in")
	p.waitForText("#token-refusal", "needs the scope consume")
}

func TestPageShowsMetricsAndSignsAnAdminOut(t *testing.T) {
	g := newPageServerWithAuth(t)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.useToken(g.createToken("--scope", "admin"))

	p.click("#metrics")
	p.waitForText("#metrics-text", "# TYPE oncelog_")
	p.checkAppearance("metrics")

	p.click("#sign-out")
	p.waitForText("#sentence", "This server requires a token.")
	p.waitUntil(`!sessionStorage.getItem("oncelog.token") && document.querySelector("#sign-out").hidden`)
}

func TestPageClosesItsQuestionAtARevocation(t *testing.T) {
	g, p, _ := startIncident(t, 1)
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.clickButton("main", "Dismiss all…")
	p.waitForText("dialog", "Dismiss 1 dead letter")

	g.runOnDataDir("token", "revoke", "--name", "anna")

	p.waitForText("#sentence", "The server does not accept this token.")
	p.waitUntil(`!document.querySelector("dialog")`)
}

func TestPageShowsATargetsResponseOnlyToAnAdmin(t *testing.T) {
	g, p, _ := startIncident(t, 1)
	p.visit("#/consumers/payments/shop", "shop – oncelog")
	p.waitForText("[aria-label='Open dead letters'] samp", "no customer")

	p.click("#sign-out")
	p.useToken(g.createToken("--scope", "consume", "--name", "ben"))
	p.visit("#/story/payments/0/0", "evt_0 – oncelog")
	p.waitForMainText("Became a dead letter")
	p.wantNoMainText("no customer")

	p.visit("#/topics/payments-failed", "payments-failed – oncelog")
	p.click(".records summary")
	p.waitForMainText("oncelog-answer: (encrypted; an admin sees it in the consumer's dead letters)")
	p.wantNoMainText("no customer")
}

func TestPageOffersToScheduleOnlyAConsumerThatTheTokenMayChange(t *testing.T) {
	g := newPageServerWithAuth(t, "--stuck-after", "1s")
	g.createTopic("orders", 1, openapi.TopicConfig{})
	tokens := map[string]string{}
	for _, name := range []string{"anna", "ben"} {
		tokens[name] = g.createToken("--scope", "consume", "--name", name)
		_, err := g.clientWithToken(tokens[name]).Claim(t.Context(), "orders", name, openapi.ClaimRequest{Member: "m"})
		must(t, err)
	}
	g.newManualProducer("orders", 0).mustSend(0, 0, paidOrderJSON)

	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.useToken(tokens["ben"])
	finding := func(consumer string) string { return `.urgent li:has(a[href="#/consumers/orders/` + consumer + `"])` }
	for _, name := range []string{"anna", "ben"} {
		p.waitUntil(`document.querySelector('` + finding(name) + ` details').open = true`)
	}

	p.wantButtons(finding("ben")+" .links", "Mark as scheduled")
	p.wantButtons(finding("anna") + " .links")
}
