package endtoend

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// clientLosingFirstResponse returns a client behind a proxy that forwards the first append, and then closes the connection instead
// of returning the response.
func clientLosingFirstResponse(t *testing.T, g *serverProcess) *producer.Client {
	t.Helper()
	target, err := url.Parse(g.url)
	if err != nil {
		t.Fatal(err)
	}

	pass := httputil.NewSingleHostReverseProxy(target)
	pass.ErrorLog = log.New(io.Discard, "", 0)
	lost := false
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/batches") && !lost {
			lost = true
			pass.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		pass.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)

	c, err := producer.NewClient(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.CloseIdleConnections)
	return c
}

// The page reports, as they happen, a retry after a lost response, an overtaking request, a dropped batch, a fenced
// instance and a reused sequence.
func TestPageShowsProducerEventsLive(t *testing.T) {
	g := newPageServer(t, "--reorder-wait", "29s")
	g.awaitFirstSample()
	g.createTopic("orders", 1, openapi.TopicConfig{})
	p := openPage(t, g)
	p.waitForText("#sentence", "Ready.")

	s := g.newManualProducer("orders", 0)

	// The response is lost, so the client sends the same batch again.
	direct := g.client
	g.client = clientLosingFirstResponse(t, g)
	if _, err := s.send(0, 0, `1`, `2`); err == nil {
		t.Fatal("the first append succeeded, want its response to be lost")
	}
	if again := s.mustSend(0, 0, `1`, `2`); !again.Duplicate || *again.BaseOffset != 0 {
		t.Fatalf("the retry got %+v, want a duplicate at offset 0", again)
	}
	g.client = direct

	p.waitForText(`[data-total="duplicates"]`, "1")
	p.waitForText("main", "1 batch arrived more than once. Only the first copy is stored.")
	p.waitForText("#sentence", "Nothing lost, nothing doubled.")

	// An overtaking request is held, and committed when its predecessor comes.
	p.visit("#/producers/"+s.id(), "Producer "+s.id()+" – oncelog")
	ahead := make(chan error, 1)
	go func() {
		_, err := s.send(0, 4, `5`)
		ahead <- err
	}()
	p.waitForText(".blocks .held", "4early")
	p.waitForText(".blocks .gap", "2–3missing")

	s.mustSend(0, 2, `3`, `4`)
	if err := <-ahead; err != nil {
		t.Fatal(err)
	}
	p.waitForText(".blocks .next", "5next")
	p.visit("#/", "oncelog")
	p.waitForText(`[data-total="held"]`, "1")

	// A batch is dropped and never sent again. However often the next one is refused, it counts as one gap, and the
	// server itself stays healthy.
	for range 3 {
		s.wantRefused(producer.CodeOutOfOrderSequence, 0, 100_000, `9`)
	}
	p.waitForText(".urgent", "Producer "+s.id()+` left a gap in partition 0 of topic "orders": sequences 5 to 99,999 are missing.`)
	p.waitForText("#sentence", "1 producer needs attention.")
	if advice := p.text("#advice"); strings.Contains(advice, "safe") {
		t.Errorf("the page says %q, want no promise of safety while records are missing", advice)
	}
	p.waitUntil(`document.title === "(1) oncelog" && document.querySelector("#verdict").dataset.level === "attention"`)
	if testrun.Size(false, true) { // the gap counts after 30 seconds
		p.waitForText(`[data-total="gaps"]`, "1")
		p.waitForText(`[data-total="refused"]`, "1") // it includes gaps, as the producer's page does
	}

	p.click(".urgent .links button")
	p.waitUntil(`document.title === "oncelog" && document.querySelector(".urgent").hidden && document.querySelector("#verdict").dataset.level === "ok"`)
	p.waitForText(`[data-level="seen"]`, "left a gap")
	p.waitForText("#sentence", "Ready, but records may be missing.")
	p.do(chromedp.Reload())
	p.waitForText(`[data-level="seen"]`, "left a gap") // the mark survives a reload

	s.mustSend(0, 5, `6`)
	p.waitForText("main", "sequences 6 to 99,999 are missing.")

	// A new instance fences the old one; a sequence is used for other records.
	s.mustSend(1, 0, `10`)
	s.wantRefused(producer.CodeProducerFenced, 0, 6, `7`)
	s.wantRefused(producer.CodeSequenceReused, 1, 0, `11`)
	p.waitForText(".urgent", `reused sequence 0 for other records in partition 0 of topic "orders"`)
	p.waitForText(".urgent", "An old instance of producer "+s.id()+` wrote to partition 0 of topic "orders".`)
	p.waitForText(`[data-total="refused"]`, fmt.Sprint(2+g.metrics()["oncelog_gaps_lasting_total"]))
	p.waitForText(`.lane:has([data-total="refused"]) dt`, "Serious refusals") // five requests were refused in all
	p.waitForText(`.lane:has([data-total="latency"]) dt`, "Max commit time")
	p.waitForTotalsOfMetrics(g)
}

// awaitFirstSample waits until the server has sampled its counters, which it first does just after it becomes ready.
// The page adds up the differences between samples, so its totals lack the requests before the first one.
func (g *serverProcess) awaitFirstSample() {
	g.tb.Helper()
	r, err := http.Get(g.url + "/events") // the response begins after the first sample
	if err != nil {
		g.tb.Fatal(err)
	}
	_ = r.Body.Close()
}

// waitForTotalsOfMetrics waits until the page's totals equal the server's metrics. The totals cover only the last few minutes,
// which is longer than any test's traffic lasts.
func (p *page) waitForTotalsOfMetrics(g *serverProcess) {
	p.tb.Helper()
	metrics := g.metrics()
	for id, name := range map[string]string{
		"records": "records_stored", "duplicates": "batches_duplicate", "held": "batches_held", "gaps": "gaps_lasting",
		"fenced": "batches_fenced", "reused": "batches_reused",
	} {
		p.waitUntil(fmt.Sprintf(`document.querySelector('[data-total=%q]').textContent === %q`, id,
			formatWithCommas(metrics["oncelog_"+name+"_total"])))
	}
}

// metrics returns the server's metrics that have no labels.
func (g *serverProcess) metrics() map[string]int64 {
	g.tb.Helper()
	r, err := http.Get(g.url + "/metrics")
	if err != nil {
		g.tb.Fatal(err)
	}
	defer r.Body.Close()

	body, err := io.ReadAll(r.Body)
	if err != nil {
		g.tb.Fatal(err)
	}

	out := map[string]int64{}
	for line := range strings.Lines(string(body)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), " "); ok && !strings.Contains(name, "{") {
			if f, err := strconv.ParseFloat(value, 64); err == nil {
				out[name] = int64(f)
			}
		}
	}

	return out
}

// The page notices that the server is gone, reconnects after the restart, and begins its counts again. It resumes
// the event stream from the last event, so a broken connection loses nothing. A gap that was open stays open.
func TestPageReconnectsAfterRestart(t *testing.T) {
	skipPageTestOnKafka(t, "forgets its gaps at a restart")
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.waitForText("#live", "live")
	s := g.newManualProducer("orders", 0)
	s.mustSend(0, 0, `1`)
	s.mustSend(0, 0, `1`)
	p.waitForText(`[data-total="duplicates"]`, "1")

	g.kill()
	p.waitForText("#sentence", "The server is not responding.")
	p.waitUntil(`document.title === "✕ oncelog"`)

	g.start()
	p.waitForText("#live", "live")
	p.waitForText("#sentence", "Ready.")

	s.mustSend(0, 0, `1`)
	p.waitForText(`[data-total="duplicates"]`, "1") // still recognized as a duplicate after the kill
	p.waitForMainText("The chart does not count what happened before then.")
	p.waitUntil(`document.querySelector(".before-start span").checkVisibility()`)
	s.wantRefused(producer.CodeOutOfOrderSequence, 0, 100_000, `9`)

	g.kill()
	g.start()
	p.waitForText("#live", "live")
	p.waitForText(".urgent", "Producer "+s.id()+` left a gap in partition 0 of topic "orders": sequences 1 to 99,999 are missing.`)

	p.mu.Lock()
	defer p.mu.Unlock()
	if last := p.requests[len(p.requests)-1]; last.Headers["Last-Event-ID"] == nil {
		t.Errorf("the last request for the event stream has the headers %v, want Last-Event-ID", last.Headers)
	}
}

// openPageBehindProxy opens the page through a proxy. After setAway(true), the proxy responds with its own 502 page.
func openPageBehindProxy(t *testing.T, g *serverProcess) (p *page, setAway func(bool)) {
	t.Helper()
	target, err := url.Parse(g.url)
	if err != nil {
		t.Fatal(err)
	}

	pass, away := httputil.NewSingleHostReverseProxy(target), atomic.Bool{}
	pass.ErrorLog = log.New(io.Discard, "", 0)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if away.Load() {
			w.WriteHeader(http.StatusBadGateway)
			fmt.Fprint(w, "<h1>502 Bad Gateway</h1>")
			return
		}
		pass.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	t.Cleanup(s.CloseClientConnections) // Close waits for event streams

	p = openPage(t, &serverProcess{url: s.URL})
	p.allowFailedRequests.Store(true)
	return p, func(now bool) {
		away.Store(now)
		s.CloseClientConnections()
	}
}

// A view recovers after a proxy has responded in place of the server.
func TestPageBehindAProxy(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	p, setAway := openPageBehindProxy(t, g)

	p.visit("#/topics", "Topics – oncelog")
	p.waitForText("main", "orders")

	setAway(true)
	p.waitForText("main .lost", "The server is not responding.")

	g.createTopic("payments", 1, openapi.TopicConfig{})
	setAway(false)
	p.waitForText("main", "payments")
}

// TestFollowExample: the example in the docs gets each record once, also with a token, through failures and
// restarts. If it was away for too long, it goes on with what is left.
func TestFollowExample(t *testing.T) {
	testrun.Long(t)
	testenv.FindChromium(t)
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("parcels", 1, openapi.TopicConfig{})
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "http.md"))
	if err != nil {
		t.Fatal(err)
	}

	_, example, _ := strings.Cut(string(text), "```js\n")
	example, _, _ = strings.Cut(example, "```")
	p, setAway := openPageBehindProxy(t, g)
	s := g.newManualProducer("parcels", 0)
	s.mustSend(0, 0, `"one"`)

	eval[chromedp.Void](p, `(() => {
		window.seen = [];
		const setTimeout = (f, ms, ...all) => { window.failed = ms > 0; window.setTimeout(f, ms, ...all); };
		const fetch = (url) => window.fetch(url, { headers: { Authorization: "Bearer `+g.createToken("--scope", "consume")+`" } });
		const console = { log: (records) => seen.push(...records.map((r) => r.value)) };
		`+example+`
		follow();
	})()`)

	p.waitUntil(`seen.join() === "one"`)

	setAway(true)
	p.waitUntil(`window.failed`)
	s.mustSend(0, 1, `"two"`)
	setAway(false)
	p.waitUntil(`seen.join() === "one,two"`)

	g.restart(false)
	s.mustSend(0, 2, `"three"`)
	p.waitUntil(`seen.join() === "one,two,three"`)

	setAway(true)
	s.mustSend(0, 3, `"four"`)
	g.oncelog("topic", "trim", "parcels", "--partition", "0", "--before", "4")
	s.mustSend(0, 4, `"five"`)
	setAway(false)
	p.waitUntil(`seen.join() === "one,two,three,five"`)
}

// On a server with access control, the page asks for a token, rejects an invalid one and works with a valid one.
func TestPageWithToken(t *testing.T) {
	testrun.Long(t)
	testenv.FindChromium(t)
	t.Parallel()
	g := newServerWithAuth(t)
	token := g.createToken("--scope", "consume", "--name", "screen")
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)

	p.waitForText("#sentence", "This server requires a token.")
	eval[string](p, `document.querySelector("#token").value = "nonsense…"`)
	p.click("main form button")
	p.waitForText("#sentence", "The server does not accept this token.")

	eval[string](p, `document.querySelector("#token").value = "`+token+`"`)
	p.click("main form button")
	p.waitForText("#live", "live")
	p.waitForText("#sentence", "Ready.")
	p.visit("#/topics", "Topics – oncelog")
	p.waitForText("main", "There are no topics yet.")
}
