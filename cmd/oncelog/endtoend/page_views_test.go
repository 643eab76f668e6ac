package endtoend

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// busy creates a topic, and starts producers that append to it and repeat some batches, until stop is called.
func (g *serverProcess) busy(topic string, partitions int) (stop func()) {
	g.tb.Helper()
	g.createTopic(topic, partitions, openapi.TopicConfig{})
	done := make(chan struct{})
	var wg sync.WaitGroup
	for i := range 2 * partitions {
		s := g.newManualProducer(topic, i%partitions)
		r := rand.New(rand.NewPCG(1, uint64(i)))
		wg.Go(func() {
			for seq := int64(0); ; {
				select {
				case <-done:
					return
				default:
				}

				n := 1 + r.IntN(4)
				values := slices.Repeat([]string{fmt.Sprintf(`{"order":%d,"state":"paid"}`, r.IntN(1e6))}, n)
				if _, err := s.send(0, seq, values...); err != nil {
					g.tb.Error(err)
					return
				}
				if r.IntN(5) == 0 {
					if _, err := s.send(0, seq, values...); err != nil {
						g.tb.Error(err)
						return
					}
				}
				seq += int64(n)
			}
		})
	}

	var once sync.Once
	stop = func() { once.Do(func() { close(done); wg.Wait() }) }
	g.tb.Cleanup(stop)
	return stop
}

// formatWithCommas writes a number as the page does.
func formatWithCommas(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// TestPageViews loads each view with traffic running, and compares what it says with the
// API when the traffic has ended.
func TestPageViews(t *testing.T) {
	g := newPageServer(t)
	g.awaitFirstSample()
	stop := g.busy("orders", 3)
	if _, err := g.client.Claim(t.Context(), "orders", "billing", openapi.ClaimRequest{
		Member: "worker-1", TTLMs: new(time.Hour.Milliseconds()),
		WaitMs: new(time.Minute.Milliseconds()), // only a partition with records is leased
	}); err != nil {
		t.Fatal(err)
	}

	p := openPage(t, g)
	p.waitUntil(`Number(document.querySelector('[data-total="records"]').textContent.replaceAll(",", "")) > 0`)

	sender := g.newManualProducer("orders", 0)
	sender.mustSend(0, 0, paidOrderJSON)
	sequences := ".blocks .stored"
	if isPageOnKafka() {
		sequences = ".blocks" // Kafka reveals only a producer's last sequence number, and not its batches
	}

	for _, v := range []struct{ hash, title, shows string }{
		{"#/topics", "Topics", `[data-column="name"]`},
		{"#/topics/orders", "orders", `.records li`},
		{"#/topics/orders/1", "orders/1", ".records li"},
		{"#/producers", "Producers", `[data-column="pid"]`},
		{"#/producers/" + sender.id(), "Producer " + sender.id(), sequences},
		{"#/try", "Try it", "#try-again"},
	} {
		p.visit(v.hash, v.title+" – oncelog")
		p.waitUntil(fmt.Sprintf(`document.querySelector(%q)`, v.shows))
	}

	stop()
	parts := make([]openapi.Partition, 3)
	var records int64
	for n := range parts {
		var err error
		if parts[n], err = g.client.Partition(t.Context(), "orders", n); err != nil {
			t.Fatal(err)
		}
		records += parts[n].NextOffset
	}

	p.visit("#/topics", "Topics – oncelog")
	p.waitForText(`[data-column="records"]`, formatWithCommas(records))
	p.waitForText(`[data-column="consumers"]`, "1")
	p.visit("#/topics/orders", "orders – oncelog")
	for n := range parts {
		p.waitUntil(fmt.Sprintf(`document.querySelectorAll('td[data-column="next"]')[%d]?.textContent === %q`, n,
			formatWithCommas(parts[n].NextOffset)))
	}

	p.visit("#/consumers", "Consumers – oncelog")
	p.waitForText(`td[data-column="lag"]`, formatWithCommas(records))
	p.waitForText(`td[data-column="holders"]`, "worker-1")
	p.waitForText(`td[data-column="committed"]`, "never")
	p.click(`th[data-column="name"] a`)
	p.waitUntil(`document.title === "billing – oncelog"`)
	p.waitUntil(`[...document.querySelectorAll('td[data-column="holder"]')].map((e) => e.textContent).sort().join() === "no worker,no worker,worker-1"`)

	list, err := g.client.Producers(t.Context(), producer.Page{Limit: 100})
	if err != nil {
		t.Fatal(err)
	}
	p.visit("#/producers", "Producers – oncelog")
	p.click("thead button")
	p.waitUntil(`document.querySelector("thead th").ariaSort === "ascending"`)
	for i, s := range list.Items {
		p.waitUntil(fmt.Sprintf(`["pid", "accepted", "duplicate"].map((c) => document.querySelectorAll('tbody [data-column="' + c + '"]')[%d].textContent).join(" ") === %q`,
			i, fmt.Sprint(s.PID)+" "+formatWithCommas(s.Counters.Accepted)+" "+formatWithCommas(s.Counters.Duplicate)))
	}
	p.visit("#/", "oncelog")
	p.waitForTotalsOfMetrics(g)
}

// While the mouse is over a table, its cells are updated but its rows are not reordered.
func TestPageKeepsRowOrderUnderPointer(t *testing.T) {
	g := newPageServer(t)
	for _, topic := range []string{"a", "b", "c"} {
		g.createTopic(topic, 1, openapi.TopicConfig{})
	}
	a, c := g.newManualProducer("a", 0), g.newManualProducer("c", 0)
	a.mustSend(0, 0, `1`)

	p := openPage(t, g)
	p.visit("#/topics", "Topics – oncelog")
	p.waitUntil(`document.querySelectorAll("tbody tr").length === 3`)
	p.click(`thead th:nth-child(3) button`) // by records
	names := `[...document.querySelectorAll("tbody th")].map((e) => e.textContent).join("")`
	p.waitUntil(names + ` === "abc"`)

	p.do(chromedp.MouseClickXY(700,
		eval[float64](p, `document.querySelector("tbody tr:last-child").getBoundingClientRect().y + 8`)))
	c.mustSend(0, 0, `1`, `2`, `3`)
	p.waitUntil(`document.querySelector('tbody tr:last-child [data-column="records"]').textContent === "3"`)
	if got := eval[string](p, names); got != "abc" {
		t.Errorf("under the pointer, the order of the rows is %s, want abc", got)
	}

	p.do(chromedp.MouseClickXY(700, 5))
	p.waitUntil(names + ` === "cab"`)
}

// The page shows each value on one line, exactly as it was sent, even where JSON.parse would change it. Records can
// be found by offset and by key.
func TestPageRecords(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 2, openapi.TopicConfig{})
	s := g.newManualProducer("orders", 1)
	for i := range int64(30) {
		s.mustSend(0, 2*i, fmt.Sprintf(`{"n":%d}`, i), `[1.0,{}]`)
	}

	big := `{"id":9007199254740993,"n":1e400,"text":"<b>&amp;</b>"}`
	s.mustSend(0, 60, big)
	p := openPage(t, g)
	for _, view := range []string{"orders/1", "orders"} {
		p.visit("#/topics/"+view, view+" – oncelog")
		p.waitUntil(`document.querySelectorAll(".records li").length === 20`)
		if got := p.text(".record-value"); got != big {
			t.Errorf("%s: the newest value is %q, want %q", view, got, big)
		}
		const lastHeadings = ", Time, Type, Record key, Value"
		if got := strings.Join(p.texts(".record-heads:not([hidden]) span"), ", "); !strings.HasSuffix(got, lastHeadings) {
			t.Errorf("%s: the column headings are %q, want the suffix %q", view, got, lastHeadings)
		}
		if tall := eval[float64](p, `document.querySelector(".records").offsetHeight`); tall > 700 {
			t.Errorf("20 records take %.0f px, want at most 700", tall)
		}

		p.click(".records summary")
		p.waitForText(".record-more pre", "{\n  \"id\": 9007199254740993,\n  \"n\": 1e400,\n  \"text\": \"<b>&amp;</b>\"\n}")
		p.waitForText(".record-more", "1 record in its batch")
		p.waitForText(".record-more", "producer "+s.id()+", epoch 0, sequence 60")
		p.search("key=order-7")
		p.waitUntil(`document.querySelectorAll(".records li").length === 1`)
		p.waitForText(".record-place", "7")
	}

	p.visit("#/topics/orders/1", "orders/1 – oncelog")
	p.search("from=0:00")
	p.waitUntil(`document.querySelector(".record-place")?.textContent === "0"`)
	p.search("from=7")
	p.waitUntil(`[...document.querySelectorAll(".record-place")].map((e) => e.textContent).join(" ").startsWith("7 8 9 ")`)
	p.search("")
	p.clickButton("main", "Show older records")
	p.waitUntil(`document.querySelectorAll(".records li").length === 40`)

	const lines = "a,b\r\n1,2\r3,4\n"
	g.createTopic("tables", 1, openapi.TopicConfig{})
	_, err := g.client.Append(t.Context(), "tables", 0, openapi.AppendRequest{
		Records: []openapi.AppendRecord{{ValueText: new(lines)}},
	})
	must(t, err)

	p.visit("#/topics/tables", "tables – oncelog")
	p.click(".records summary")
	if got := p.copyWithButton(".record-more", "Copy the value"); got != lines {
		t.Errorf("the copied value is %q, want %q", got, lines)
	}
}

// TestPageRecordsOfANewTopic: the page goes on with a topic that is deleted and created again while it is open.
func TestPageRecordsOfANewTopic(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.newManualProducer("orders", 0).mustSend(0, 0, `"old"`)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.visit("#/topics/orders", "orders – oncelog")
	p.waitForText(".record-value", "old")

	must(t, g.client.DeleteTopic(t.Context(), "orders"))
	g.createTopic("orders", 1, openapi.TopicConfig{})
	g.newManualProducer("orders", 0).mustSend(0, 0, `"new"`)
	p.waitForText(".record-value", "new")
}

// TestPageFirstRun: a server without topics offers the commands of a first append, and no empty
// charts. The commands work as they stand, the last of them twice.
func TestPageFirstRun(t *testing.T) {
	needCurl(t)
	g := newPageServer(t)
	g.awaitFirstSample()
	p := openPage(t, g)
	p.waitUntil(`!document.querySelector(".first-run").hidden && document.querySelector(".lanes").hidden`)
	p.setViewport(390, 900)
	p.wantNoOverflow("the first run")

	commands := p.texts(".first-run pre")
	if len(commands) != 2 {
		t.Fatalf("got the commands %q, want 2", commands)
	}

	for i, command := range append(commands, commands[1]) {
		if isRepeat := i == 2; isRepeat {
			p.waitUntil(`!document.querySelector(".lanes").hidden`)
			p.waitForMainText("Run this twice")
			p.checkAppearance("first-run")
		}

		strict := strings.Replace(command, "curl", "curl -sS --fail-with-body", 1)
		if out, err := exec.Command("sh", "-c", strict).CombinedOutput(); err != nil {
			t.Fatalf("%s failed: %v\n%s", command, err, out)
		}
	}

	p.waitForText(`[data-total="duplicates"]`, "1")
	p.waitUntil(`document.querySelector(".first-run").hidden && !document.querySelector(".lanes").hidden`)
	p.waitForTotalsOfMetrics(g)
}

// TestPageTryIt runs each example of the view "Try it". The examples leave no topic behind and cause no finding.
func TestPageTryIt(t *testing.T) {
	g := newPageServer(t)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.visit("#/try", "Try it – oncelog")

	for _, try := range []struct {
		id       string
		verdicts string
		response string
	}{
		{"key", "stored duplicate", "Idempotency-Key: order-17"},
		{"key-reuse", "stored refused", `"code": "key-reused"`},
		{"again", "stored duplicate", `"baseOffset": 0`},
		{"gap", "stored refused", `"expectedSeq": 2`},
		{"reuse", "stored refused", `"code": "sequence-reused"`},
		{"fence", "stored stored refused", `"code": "producer-fenced"`},
	} {
		p.click("#try-" + try.id)
		p.waitForText("#outcome", "is now deleted")
		p.waitUntil(`!document.querySelector("#try-` + try.id + `").ariaDisabled`)
		if got := strings.Join(p.texts(".answer .tag"), " "); got != try.verdicts {
			t.Errorf("%s: got the verdicts %q, want %q", try.id, got, try.verdicts)
		}
		if got := p.text(".answer:last-child"); !strings.Contains(got, try.response) {
			t.Errorf("%s: the last response is %q, want it to contain %q", try.id, got, try.response)
		}
	}

	// A record that both instances store would look like a duplicate.
	if got := strings.Count(p.text(".answers"), "order 17 was paid"); got != 1 {
		t.Errorf("the example of fencing sends the first record %d times, want once", got)
	}

	const wantHighlighted = `"epoch": 0, "baseSeq": 0, "epoch": 1, "baseSeq": 0, "epoch": 0, "baseSeq": 2,`
	if got := strings.Join(p.texts(".sent mark"), " "); got != wantHighlighted {
		t.Errorf("the requests highlight %q, want %q", got, wantHighlighted)
	}
	p.setViewport(360, 740)
	p.wantWholeWords(".answers")

	if list, err := g.client.Topics(t.Context(), producer.Page{Limit: 10}); err != nil || len(list.Items) != 0 {
		t.Errorf("Topics = %+v, %v; want none left", list, err)
	}

	p.visit("#/", "oncelog")
	time.Sleep(1100 * time.Millisecond) // until the server has updated its findings
	p.waitForText("#sentence", "Ready.")
}

// A mistyped address shows a page with a link back to the overview.
func TestPageNotFoundLinksToOverview(t *testing.T) {
	g := newPageServer(t)
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.visit("#/nowhere", "Page not found – oncelog")
	p.do(chromedp.Navigate(p.url + "/topcis"))
	p.waitForText("h1", "Page not found")
	p.click("main a")
	p.waitUntil(`location.pathname === "/" && document.querySelector("#sentence").textContent === "Ready."`)
}

// pageSizeVariable names the variable that sets the size of TestPageWithManyPartitionsAndProducers as partitions x producers, such as "1000x10000".
const pageSizeVariable = "ONCELOG_MANY"

// longestPageTaskMs is how many milliseconds the page may block the browser's main thread at a time. Up to 200 ms, a page
// feels responsive.
const longestPageTaskMs = 200

// createAndFillTopic creates a topic, has each of many producers append one record, and returns them.
func createAndFillTopic(t *testing.T, g *serverProcess, topic string) (partitions int, senders []*manualProducer) {
	t.Helper()
	partitions, producers := 120, 130
	if text := os.Getenv(pageSizeVariable); text != "" {
		if _, err := fmt.Sscanf(text, "%dx%d", &partitions, &producers); err != nil {
			t.Fatalf("%s=%s: %v", pageSizeVariable, text, err)
		}
	}

	g.createTopic(topic, partitions, openapi.TopicConfig{})
	for i := range producers {
		senders = append(senders, g.newManualProducer(topic, i%partitions))
	}

	next := make(chan *manualProducer)
	var wg sync.WaitGroup
	for range 64 {
		wg.Go(func() {
			for s := range next {
				if _, err := s.send(0, 0, `1`); err != nil {
					t.Error(err)
				}
			}
		})
	}

	for _, s := range senders {
		next <- s
	}
	close(next)
	wg.Wait()
	return partitions, senders
}

// The server paginates the lists, so the page stays small and fast with many partitions and producers.
func TestPageWithManyPartitionsAndProducers(t *testing.T) {
	g := newPageServer(t)
	partitions, senders := createAndFillTopic(t, g, "orders")
	again, sought := senders[77], senders[123]
	again.mustSend(0, 0, `1`)
	shop, err := g.client.ClaimProducer(t.Context(), "shop")
	if err != nil {
		t.Fatal(err)
	}
	named := &manualProducer{g: g, topic: "orders", pid: shop.PID}
	named.mustSend(0, 0, `1`)

	p := openPage(t, g)
	eval[chromedp.Void](p, `(() => {
		window.tasks = [];
		new PerformanceObserver((l) => l.getEntries().forEach((e) => window.tasks.push([e.duration, location.hash]))).observe({ type: "longtask" });
	})()`)

	p.visit("#/topics/orders", "orders – oncelog")
	rows := `document.querySelectorAll('[aria-label="partitions"] tbody tr').length`
	p.waitUntil(rows + ` === 100`)
	p.do(chromedp.SendKeys(chromedp.CSS(`[aria-label="Search partitions"]`), "77"))
	p.waitUntil(`document.querySelector('[aria-label="partitions"] tbody th').textContent === "77"`)

	p.visit("#/producers", "Producers – oncelog")
	first := `document.querySelector("tbody th").textContent`
	p.waitUntil(`document.querySelectorAll("tbody tr").length === 100`)
	eval[chromedp.Void](p, `[...document.querySelectorAll("thead button")].find((b) => b.textContent === "Duplicates").click()`)
	p.waitUntil(first + ` === "` + again.id() + `"`)
	p.do(chromedp.SendKeys(chromedp.CSS("#filter-producer"), sought.id()))
	p.waitUntil(first + ` === "` + sought.id() + `" && document.querySelectorAll("tbody tr").length === 1`)
	if !isPageOnKafka() { // a gateway's list has no names
		eval[chromedp.Void](p,
			`(() => { const f = document.querySelector("#filter-producer"); f.value = "shop"; f.dispatchEvent(new Event("input", { bubbles: true })); })()`)
		p.waitUntil(first + ` === "shop" && document.querySelectorAll("tbody tr").length === 1`)
	}
	eval[chromedp.Void](p,
		`(() => { const s = document.querySelector("#filter-state"); s.value = "refused"; s.dispatchEvent(new Event("input", { bubbles: true })); })()`)
	p.waitForText("main", "There are no producers to show.")
	if n := eval[int](p, `document.querySelectorAll("*").length`); n > 3000 {
		t.Errorf("the page has %d elements, want at most 3000", n)
	}

	if os.Getenv(pageSizeVariable) != "" { // when nothing else keeps the machine busy
		t.Logf("%d partitions, %d producers: tasks of more than 50 ms: %s", partitions, len(senders),
			eval[string](p, `JSON.stringify(window.tasks)`))
		if took := eval[float64](p, `Math.max(0, ...window.tasks.map(([ms]) => ms))`); took > longestPageTaskMs {
			t.Errorf("the page blocked the main thread for %.0f ms, want at most %d", took, longestPageTaskMs)
		}
	}
}
