package endtoend

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// signInAs signs out, and signs in with a new token that has these scopes.
func (p *page) signInAs(g *serverProcess, name, scopes string) {
	p.tb.Helper()
	p.click("#sign-out")
	p.useToken(g.createToken("--scope", scopes, "--name", name))
}

// createWorkerConsumer creates the consumer billing of a topic, which belongs to another caller than the page's.
func createWorkerConsumer(t *testing.T, g *serverProcess, topic string) {
	t.Helper()
	worker := g.clientWithToken(g.createToken("--scope", "consume", "--name", "billing"))
	_, err := worker.CommitPosition(t.Context(), topic, "billing", 0, openapi.CommitRequest{NextOffset: 0})
	must(t, err)
}

// wantOnlyButtonsThatChangeNothing waits until a view has loaded, and checks its visible buttons.
func (p *page) wantOnlyButtonsThatChangeNothing() {
	p.tb.Helper()
	p.waitUntil(`!document.querySelector("[data-unsure]")`)
	eval[chromedp.Void](p, `document.querySelectorAll("main details").forEach((d) => { d.open = true })`)

	harmless := []string{"Use another token", "Search", "Copy", "Copy the value", "Mark as seen"}
	for _, name := range eval[[]string](p,
		`[...document.querySelectorAll("main button:not(.sort)")].filter((b) => b.checkVisibility()).map((b) => b.textContent)`) {
		if !slices.Contains(harmless, name) {
			p.tb.Errorf("%s has the button %q", eval[string](p, `location.hash`), name)
		}
	}
}

func TestPageWorksWithTheScopeInspect(t *testing.T) {
	for name, scopes := range map[string]string{
		"all topics": "inspect", "one topic": "inspect:payments", "with consume": "consume,inspect:payments",
	} {
		t.Run(name, func(t *testing.T) {
			g, p, _ := startIncident(t, 1, "--stuck-after", "1s")
			createWorkerConsumer(t, g, "payments")
			views := []struct{ hash, title, words string }{
				{"#/", "", `"billing"`},
				{"#/topics", "Topics", "payments"},
				{"#/topics/payments", "payments", "billing"},
				{"#/topics/payments/0", "payments/0", "evt_0"},
				{"#/consumers", "Consumers", "billing"},
				{"#/consumers/payments/shop", "shop", "HTTP 422"},
				{"#/consumers/payments/billing", "billing", "Next offset"},
				{"#/story/payments/0/0", "evt_0", "The consumer has no worker"},
				{"#/try", "Try it", "needs a token with the admin scope"},
			}
			if !isPageOnKafka() {
				_, err := g.client.TakeSnapshots(t.Context(), producer.SnapshotFilter{})
				must(t, err)
				views = append(views, []struct{ hash, title, words string }{
					{"#/snapshots/payments", `Snapshots of "payments"`, "at offset 1"},
					{"#/snapshots/payments/0/1", "Snapshot of payments/0 at offset 1", "Checksum"},
				}...)
			}

			p.signInAs(g, "support", scopes)
			eval[chromedp.Void](p, `{
				window.refused = [];
				const real = fetch;
				window.fetch = async (url, options) => {
					const response = await real(url, options);
					if (response.status === 403) refused.push(url);
					return response;
				};
			}`)

			for _, v := range views {
				p.visit(v.hash, strings.TrimPrefix(v.title+" – oncelog", " – "))
				p.waitUntil(fmt.Sprintf(`document.querySelector("main").textContent.includes(%q)`, v.words))
				p.wantOnlyButtonsThatChangeNothing()
				p.wantNoMainText("no customer")
				p.wantNoMainText("belong to other callers")
				p.saveScreenshot("inspect-" + name + strings.ReplaceAll(v.hash[1:], "/", "-"))
			}
			if got := eval[[]string](p, `refused`); len(got) > 0 {
				t.Errorf("the page has asked for %q, which the token may not see", got)
			}
		})
	}
}

func TestPageNamesTheTopicsWhoseConsumersItCannotSee(t *testing.T) {
	g := newPageServerWithAuth(t)
	for _, topic := range []string{"orders", "orders-eu", "payments"} {
		g.createTopic(topic, 1, openapi.TopicConfig{})
		createWorkerConsumer(t, g, topic)
	}
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.useToken(g.createToken("--scope", "admin", "--name", "anna"))

	for i, c := range []struct {
		scopes, hiddenIn string
		rows             int
	}{
		{"consume,admin:orders", `"orders-eu", "payments".`, 1},
		{"consume,admin:orders-", `"orders", "payments".`, 1},
		{"consume,admin:payments,inspect:orders-eu", `"orders".`, 2},
		{"consume,admin:payments,admin:orders,admin:orders-", "", 3},
	} {
		p.signInAs(g, fmt.Sprint("team", i), c.scopes)
		p.visit("#/consumers", "Consumers – oncelog")
		p.waitUntil(fmt.Sprintf(`document.querySelectorAll("tbody tr").length === %d`, c.rows))

		if c.hiddenIn == "" {
			p.wantNoMainText("belong to other callers")
		} else {
			p.waitForMainText("This token does not see consumers that belong to other callers in " + c.hiddenIn)
		}
	}
}

func TestPageSaysThatATokenDoesNotCoverATopic(t *testing.T) {
	g := newPageServerWithAuth(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.createTopic("payments", 1, openapi.TopicConfig{})
	createWorkerConsumer(t, g, "payments")
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.useToken(g.createToken("--scope", "admin:orders", "--name", "anna"))

	for hash, title := range map[string]string{
		"#/consumers/payments/billing": "billing",
		"#/topics/payments":            "payments",
		"#/topics/payments/0":          "payments/0",
		"#/story/payments/0/0":         "Story of offset 0",
	} {
		p.visit(hash, title+" – oncelog")
		p.waitForMainText(`The caller's topics and prefixes do not cover topic "payments"`)
		p.wantNoMainText("scope")
		p.saveScreenshot("uncovered" + strings.ReplaceAll(hash[1:], "/", "-"))
	}
}

func TestPageDoesNotCallAPushTheReadersOwn(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.putPush("orders", "shop", openapi.PushRequest{URL: acceptingPushTarget(t, 0)})
	g.stop() // the push is older than the first token, so it has no owner
	g.startWithToken(g.createToken("--scope", "admin", "--name", "root"))
	createWorkerConsumer(t, g, "orders")
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.useToken(g.createToken("--scope", "consume", "--name", "anna"))

	for hash, title := range map[string]string{"#/consumers": "Consumers", "#/topics/orders": "orders"} {
		p.visit(hash, title+" – oncelog")
		p.waitForText(`[aria-label="consumers"] tbody`, "shop")
		p.waitForMainText("This token does not see consumers that belong to other callers")
		p.wantNoMainText("billing")
		p.checkAppearance("reader-" + title)
	}
}
