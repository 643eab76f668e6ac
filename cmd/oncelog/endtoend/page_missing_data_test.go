package endtoend

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
)

// noDataSentences matches the sentences with which the page says that there is no data.
var noDataSentences = regexp.MustCompile(`There (is|are) no.*|No (match|producer|push or consumer).*|.*has no position.*|.*has refused no .*`)

// wantNoClaimOfNoData fails if the view says that there is nothing, or shows a table without rows.
func (p *page) wantNoClaimOfNoData() {
	p.tb.Helper()
	at := eval[string](p, `location.hash`)
	if found := noDataSentences.FindString(eval[string](p, `document.querySelector("main").innerText`)); found != "" {
		p.tb.Errorf("%s says %q, want no claim that there is no data", at, found)
	}
	if eval[bool](p,
		`[...document.querySelectorAll("table")].some((t) => t.checkVisibility() && t.tBodies[0].rows.length === 0)`) {
		p.tb.Errorf("%s has an empty table", at)
	}
}

func TestPageSaysWhatATokenCannotSee(t *testing.T) {
	skipPageTestOnKafka(t, "finds no record by its idempotency key")
	g, p, _ := startIncident(t, 1)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.newManualProducer("orders", 0).mustSend(0, 0, paidOrderJSON)
	worker := g.clientWithToken(g.createToken("--scope", "consume", "--name", "billing"))
	_, err := worker.CommitPosition(t.Context(), "orders", "billing", 0, openapi.CommitRequest{NextOffset: 1})
	must(t, err)
	p.waitForText("#sentence", "Dead letters are waiting.")
	eval[chromedp.Void](p, `sessionStorage.clear()`)
	p.do(chromedp.Reload())
	p.useToken(g.createToken("--scope", "consume", "--name", "ben"))

	const needsInspect = "needs a token with the inspect or admin scope. Use another token"
	for _, v := range []struct{ name, hash, title, words string }{
		{"consumers", "#/consumers", "Consumers", "all consumers and pushes, the page "},
		{"topic", "#/topics/payments", "payments", "all consumers and pushes, the page "},
		{"push", "#/consumers/payments/shop", "shop", "its positions and dead letters, the page "},
		{"worker", "#/consumers/orders/billing", "billing", "its positions and dead letters, the page "},
		{"story", "#/story/orders/0/0", "order-0", "other callers' workers, the page "},
	} {
		p.visit(v.hash, v.title+" – oncelog")
		p.waitForMainText(v.words + needsInspect)
		p.waitUntil(`!document.querySelector("[data-unsure]")`)
		p.wantNoClaimOfNoData()
		p.saveScreenshot("reader-" + v.name)
	}

	p.visit("#/topics/payments?q=a-key", "payments – oncelog")
	p.waitForMainText("no such idempotency key among those that your token can search")
	p.search("")
	p.waitForText(".record-mark", "dead letter")

	for hash, title := range map[string]string{"#/try": "Try it", "#/topics/orders/0": "orders/0"} {
		p.visit(hash, title+" – oncelog")
		p.wantOnlyButtonsThatChangeNothing()
	}

	_, err = g.client.ClaimProducer(t.Context(), "importer")
	must(t, err)
	p.visit("#/producers/importer", "Producer importer – oncelog")
	p.waitForMainText("has refused no batches from this producer") // whoever may see a producer may look it up by name

	p.visit("#/consumers/orders/billing", "billing – oncelog")
	p.clickButton("main", "Use another token")
	p.waitForText("#sentence", "This server requires a token.")
	for i, rights := range [][]string{{"--scope", "produce"}, {"--scope", "consume", "--topic-prefix", "orders"}} {
		eval[string](p,
			fmt.Sprintf(`sessionStorage.setItem("oncelog.token", %q), ""`,
				g.createToken(append(rights, "--name", fmt.Sprint("limited", i))...)))
		p.do(chromedp.Reload())
		p.waitForText("#sentence", "This token lacks permission to view the status page.")
		for _, hash := range []string{"#/", "#/topics", "#/topics/payments", "#/producers", "#/consumers", "#/story/orders/0/0"} {
			p.visit(hash, "Use another token – oncelog")
			p.waitForMainText("or with the consume scope for all topics")
			p.wantNoClaimOfNoData()
		}
	}
	p.checkAppearance("token")

	eval[string](p, fmt.Sprintf(`document.querySelector("#token").value = %q`, g.createToken("--scope", "admin", "--name", "carl")))
	p.clickButton("main", "Sign in")
	p.waitUntil(`document.querySelector('[data-consumer="billing"]') && !document.querySelector(".needs-admin:not([hidden])")`)
}

// proxyRefusalRule makes a proxy answer the requests whose URL matches a pattern with a problem.
type proxyRefusalRule struct {
	pattern *regexp.Regexp
	status  int
	code    string
}

// refusingProxy returns the URL of a proxy in front of g, and a function that tells it what to refuse.
func refusingProxy(t *testing.T, g *serverProcess) (address string, refuse func(pattern string, status int, code string)) {
	t.Helper()
	target, err := url.Parse(g.url)
	must(t, err)

	forward := httputil.NewSingleHostReverseProxy(target)
	var current atomic.Pointer[proxyRefusalRule]
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if now := current.Load(); now != nil && now.pattern.MatchString(r.RequestURI) {
			w.WriteHeader(now.status)
			fmt.Fprintf(w, `{"code":%q,"detail":"the test refuses this"}`, now.code)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)

	return proxy.URL, func(pattern string, status int, code string) {
		current.Store(&proxyRefusalRule{regexp.MustCompile(pattern), status, code})
	}
}

// The page must not show an empty result when a failure or a gateway's limits kept it from loading the data.
func TestPageReportsFailedLookups(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.appendRecords("orders", 0, textRecord("old"))
	address, refuse := refusingProxy(t, g)
	p := openPage(t, &serverProcess{url: address})
	p.allowFailedRequests.Store(true)

	// Refuse what a gateway does not support.
	refuse(`/story\?(eventId|idempotencyKey)=|/0/producers|^/snapshots`, http.StatusNotImplemented, "unsupported")
	p.visit("#/topics/orders?q=order-17", "orders – oncelog")
	p.waitForMainText("This server cannot look up event ids and idempotency keys.")
	p.wantSearchResults("No record contains this text (1 searched).")
	p.saveScreenshot("unsupported")
	p.visit("#/topics/orders/0", "orders/0 – oncelog")
	p.waitForMainText("This server cannot list the producers of a partition.")
	p.waitForMainText("is a gateway to a Kafka cluster, so it has no snapshots")
	p.wantNoClaimOfNoData()
	for hash, title := range map[string]string{
		"#/snapshots": "Snapshots", "#/snapshots/orders/0/1": "Snapshot of orders/0 at offset 1",
	} {
		p.visit(hash, title+" – oncelog")
		p.waitForMainText("is a gateway to a Kafka cluster, so it has no snapshots")
		p.wantNoClaimOfNoData()
	}

	refuse(`/story\?`, http.StatusServiceUnavailable, "overloaded")
	p.visit("#/topics/orders?q=order-17", "orders – oncelog")
	p.waitForMainText("The text could not be looked up")

	refuse(`/partitions\?`, http.StatusServiceUnavailable, "overloaded")
	p.search("key=anna")
	p.waitForMainText("Nothing was searched.")

	// A view must stop claiming that there is no data once its requests fail.
	p.visit("#/consumers", "Consumers – oncelog")
	p.waitForMainText("There are no consumers yet.")
	refuse(`^/(topics|producers)`, http.StatusInternalServerError, "internal")
	for _, v := range []struct{ hash, title string }{
		{"#/consumers", "Consumers"},
		{"#/topics", "Topics"},
		{"#/topics/orders/0", "orders/0"},
		{"#/producers", "Producers"},
		{"#/producers/0", "Producer 0"},
	} {
		p.visit(v.hash, v.title+" – oncelog")
		p.waitForMainText("The test refuses this.")
		p.wantNoClaimOfNoData()
	}
}

func TestPageReportsARestore(t *testing.T) {
	skipPageTestUnlessStandalone(t)
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	backup := filepath.Join(t.TempDir(), "backup.db")
	g.oncelog("backup", backup)
	g.stop()
	g.data = filepath.Join(t.TempDir(), "restored")
	g.oncelog("restore", backup, g.data)
	g.start()
	topic, err := g.client.Topic(t.Context(), "orders")
	must(t, err)

	p := openPage(t, g)
	p.setTimeZone("Asia/Kolkata")
	p.waitForText(`[data-level="attention"] #sentence`, "The store was restored from a backup.")
	p.waitForText("#zone", "Asia/")
	local := eval[string](p, fmt.Sprintf(`new Date(Date.parse(%q) + 5.5 * 3600_000).toISOString()`, topic.RestoredAt))
	p.waitForMainText("restored from a backup at " + strings.Replace(local[:19], "T", " ", 1) + ".")
	p.waitUntil(`/That backup is from [\d-]+ [\d:]+\./.test(document.querySelector(".urgent").innerText)`)
	p.waitForMainText(`"After a restore" in docs/recovery.md`)
	p.checkAppearance("restored")
}
