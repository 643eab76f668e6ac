package endtoend

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestPageAsksForANewJWTWhenItsOwnExpires(t *testing.T) {
	testrun.Long(t)
	testenv.FindChromium(t)
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	appendText(t, g, "orders", "paid")
	issuer := newJWTSigner(t)
	g.runOnDataDir(issuer.grantCommand()...)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)

	p.useToken(issuer.tokenAcceptedFor("anna", 20*time.Second))
	p.waitForText("#sentence", "This token has expired.")
	p.waitForText("#advice", "Get a new one")
	p.waitForText("#live", "no access")

	eval[string](p, fmt.Sprintf(`document.querySelector("#token").value = %q`, issuer.tokenAcceptedFor("anna", 10*time.Minute)))
	p.clickButton("main", "Sign in")
	p.waitForText("#live", "live")

	// A subject may not list consumers, which must not hide the rest of a topic.
	p.visit("#/topics/orders", "orders – oncelog")
	p.waitForMainText("paid")
	p.waitForMainText("This token does not see consumers that belong to other callers.")

	// An export link has a ticket, for which the page asks a longer life than the token has.
	p.waitUntil(`document.querySelector("[data-export=csv]").href.includes("ticket=")`)
	if got := eval[int](p, `fetch(document.querySelector("[data-export=csv]").href).then((r) => r.status)`); got != http.StatusOK {
		t.Errorf("the export link got the status %d, want 200", got)
	}

	for hash, title := range map[string]string{
		"#/topics": "Topics", "#/topics/orders/0": "orders/0", "#/producers": "Producers", "#/consumers": "Consumers",
		"#/snapshots": "Snapshots",
	} {
		p.visit(hash, title+" – oncelog")
		p.waitUntil(`!document.querySelector("[data-unsure]")`)
	}
}

func TestPageShowsSubjectsAndAnIssuersOutage(t *testing.T) {
	testrun.Long(t)
	testenv.FindChromium(t)
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	issuer := newJWTSigner(t)
	g.runOnDataDir(issuer.grantCommand()...)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.useToken(g.createToken("--scope", "admin"))

	_, err := g.clientWithToken(issuer.token("anna")).AllocateProducer(t.Context())
	must(t, err)
	p.visit("#/producers", "Producers – oncelog")
	p.waitForText(".id-blocks", "producers of the users and devices that sign in with a JWT")

	const appendWith = `fetch("/topics/orders/records", {method: "POST", body: "1", headers: {Authorization: "Bearer %s"}}).then((r) => r.status)`
	if got := eval[int](p, fmt.Sprintf(appendWith, issuer.tokenAcceptedFor("anna", -time.Minute))); got != http.StatusUnauthorized {
		t.Fatalf("an append with an expired JWT got the status %d, want 401", got)
	}
	p.visit("#/", "oncelog")
	p.waitForMainText("append with a JWT was refused")
	p.waitUntil(`document.querySelector("#verdict").dataset.level === "ok"`)

	provider := httptest.NewServer(http.NotFoundHandler())
	defer provider.Close()
	g.runOnDataDir("token", "create", "--issuer", provider.URL, "--require", "sub=*", "--scope", "produce")
	p.waitForText("#sentence", "An issuer's keys cannot be fetched.")
	p.waitForMainText(provider.URL)
	p.checkAppearance("issuer-keys")
}
