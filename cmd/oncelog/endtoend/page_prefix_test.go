package endtoend

import (
	"testing"

	"github.com/chromedp/chromedp"
)

// The pages work behind a proxy that serves them below a path prefix. The harness fails the test if the browser
// requests anything outside of the prefix.
func TestPagesBelowAPrefix(t *testing.T) {
	skipPageTestOnKafka(t, "finds no record by its idempotency key")
	t.Parallel()
	for _, name := range []string{"nginx", "caddy"} {
		t.Run(name, func(t *testing.T) {
			p := openPage(t, &serverProcess{url: behindProxy(t, newPageServer(t), name)})
			p.allowFailedRequests.Store(true)
			p.waitForText("#live", "live")
			p.waitForText(".first-run", p.url+"/topics/orders")

			got := eval[string](p, `(async () => {
				const created = await fetch("topics/orders", { method: "PUT" });
				await fetch("topics/orders/records", { method: "POST", headers: { "Idempotency-Key": "a/b" }, body: "paid" });
				const problem = await (await fetch("topics/none")).json();
				const { servers } = await (await fetch("openapi.json")).json();
				return [created.headers.get("Location"), (await fetch("topics/orders/keys/a%2Fb")).status, problem.type, servers[0].url].join(" ");
			})()`)
			if want := "/log/topics/orders 200 /log/problems/unknown-topic /log"; got != want {
				t.Errorf("got %s, want %s", got, want)
			}

			p.click(`.page-nav a[href$="#/topics"]`)
			p.waitForText(`.page-nav [aria-current]`, "Topics")
			p.click("tbody a")
			p.waitForText(".record-value", "paid")

			p.visit("#/topics/none", "none – oncelog")
			p.click("main .lost a")
			p.waitForText(".code", "unknown-topic")
			p.waitUntil(`getComputedStyle(document.body).fontFamily.includes("Geist")`)

			p.click(`.page-nav a[href$="docs"]`)
			p.click(`a[href="#/topics/createTopic"]`)
			p.click(".is-open .try-out__btn")
			p.click(".is-open .execute")
			p.waitForText(".is-open .live-responses-table", "201")

			p.do(chromedp.Navigate(p.url + "/no/such/page"))
			p.waitForText("h1", "Page not found")
			p.click("main a")
			p.waitUntil(`location.pathname === "/log/" && document.body.dataset.view === "overview"`)
		})
	}
}
