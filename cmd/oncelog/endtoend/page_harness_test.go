package endtoend

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// page is the status page of a server in a real browser. When the test ends, it must
// not have written an error to the console, broken its policy, or asked another machine
// for anything.
type page struct {
	tb  testing.TB
	ctx context.Context // the browser's own
	url string
	// refusals are allowed to be on the console: browsers put answers above 399 there,
	// and connections that fail. It counts for the whole test: the first may come before openPage returns.
	refusals atomic.Bool

	mu       sync.Mutex
	faults   []string
	requests []*network.Request // of GET /events
}

// patience bounds a whole test, on a machine that has much else to do. Nothing waits
// longer than it must.
const patience = 5 * time.Minute

// browser is the same for all tests, because to start one takes longer than most of them.
var browser struct {
	once sync.Once
	ctx  context.Context // the browser's own
	err  error
	stop func()
}

// openPage shows the page of the server in a tab that shares nothing with others.
func openPage(t *testing.T, g *serverProcess) *page {
	t.Helper()
	program := findChromium(t)
	browser.once.Do(func() {
		options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]), chromedp.ExecPath(program),
			chromedp.DisableGPU, chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
		if os.Geteuid() == 0 {
			options = append(options, chromedp.NoSandbox)
		}
		allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
		ctx, cancel := chromedp.NewContext(allocator)
		browser.ctx, browser.stop, browser.err = ctx, func() { cancel(); stop() }, chromedp.Do(ctx) //nolint:fatcontext // it is made once
	})
	if browser.err != nil {
		t.Fatal(browser.err)
	}
	ctx, cancel := context.WithTimeout(browser.ctx, patience)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx, chromedp.WithNewBrowserContext())
	t.Cleanup(cancel)
	p := &page{tb: t, ctx: ctx, url: g.url}
	if err := chromedp.Listen(ctx, p.watch); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, f := range p.faults {
			if !p.refusals.Load() || !strings.HasPrefix(f, "log: Failed to load resource") {
				t.Error(f)
			}
		}
	})
	p.screen(1440, 900)
	p.do(chromedp.Navigate(p.url + "/"))
	return p
}

// newPageServer starts a server for a test with a browser, which runs beside others. Without a browser it
// starts nothing. A tab takes seconds of processor time, so it is for long runs, and for taking pictures.
func newPageServer(t *testing.T, flags ...string) *serverProcess {
	t.Helper()
	if os.Getenv(screenshots) == "" {
		testrun.Long(t)
	}
	findChromium(t)
	t.Parallel()
	return newServerProcess(t, flags...)
}

// findChromium finds a browser. Without one the test is skipped, but not where one has
// to be.
func findChromium(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if program, err := exec.LookPath(name); err == nil {
			return program
		}
	}
	if os.Getenv("ONCELOG_REQUIRE_BROWSER") != "" {
		t.Fatal("there is no Chromium")
	}
	t.Skip("there is no Chromium")
	return ""
}

// watch notes what the page does that it must not. Breaches of its policy are log entries.
func (p *page) watch(event any) {
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		p.fault("exception: %s %+v", e.ExceptionDetails.Text, e.ExceptionDetails.Exception)
	case *runtime.EventConsoleAPICalled:
		if e.Type == runtime.ConsoleAPICalledTypeError || e.Type == runtime.ConsoleAPICalledTypeWarning {
			p.fault("console: %s %s", e.Type, e.Args[0].Value)
		}
	case *log.EventEntryAdded:
		if strings.Contains(e.Entry.Text, "status of 404") && slices.Contains([]string{"source", "push"}, path.Base(e.Entry.URL)) {
			return // that is how the page learns that there is none
		}
		if e.Entry.Level == log.EntryLevelError || e.Entry.Level == log.EntryLevelWarning {
			p.fault("log: %s %s", e.Entry.Text, e.Entry.URL)
		}
	case *network.EventRequestWillBeSent:
		if !strings.HasPrefix(e.Request.URL, p.url+"/") && !strings.HasPrefix(e.Request.URL, "data:") {
			p.fault("a request to %s", e.Request.URL)
		}
		if strings.HasPrefix(e.Request.URL, p.url+"/events") {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.requests = append(p.requests, e.Request)
		}
	}
}

func (p *page) fault(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = append(p.faults, fmt.Sprintf(format, args...))
}

func (p *page) do(steps ...chromedp.Action[chromedp.Void]) {
	p.tb.Helper()
	if err := chromedp.Do(p.ctx, steps...); err != nil {
		p.tb.Fatal(err)
	}
}

// eval runs JavaScript on a page, and waits for its promise if it gives one.
func eval[T any](p *page, script string) T {
	p.tb.Helper()
	value, err := chromedp.Run(p.ctx, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
	if err != nil {
		p.tb.Fatalf("%s: %v", script, err)
	}
	return value
}

// until waits until an expression holds. The page may go to another address meanwhile, which ends
// scripts that run in it, so each look is a script of its own.
func (p *page) until(expression string) {
	p.tb.Helper()
	script := `(() => {
		try {
			return Boolean(` + expression + `);
		} catch {
			return false; // what it looks at is not there yet
		}
	})()`
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		ok, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool](script))
		if ok && err == nil {
			return
		}
		if p.ctx.Err() != nil {
			p.tb.Fatal(err)
		}
	}
	p.tb.Fatalf("never: %s\nThe page says:\n%s", expression, eval[string](p, `document.querySelector("main").innerText`))
}

// untilText waits until an element has a text in it.
func (p *page) untilText(selector, words string) {
	p.tb.Helper()
	p.until(fmt.Sprintf(`document.querySelector(%q)?.textContent.includes(%q)`, selector, words))
}

// text is that of an element.
func (p *page) text(selector string) string {
	p.tb.Helper()
	return eval[string](p, fmt.Sprintf(`document.querySelector(%q)?.textContent ?? "(nothing)"`, selector))
}

// texts are those of all elements.
func (p *page) texts(selector string) []string {
	p.tb.Helper()
	return eval[[]string](p, fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent)`, selector))
}

// click waits until an element is visible, scrolls to it, and clicks it with the mouse.
func (p *page) click(selector string) {
	p.tb.Helper()
	eval[chromedp.Void](p, fmt.Sprintf(`window.hit = false; document.addEventListener("click", e => { window.hit ||= !!e.target.closest(%q) }, true)`, selector))
	for range 10 { // what has just loaded may push the element away from under the mouse
		p.do(chromedp.Click(chromedp.CSS(selector)))
		missed, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool](`window.hit === false`))
		if err != nil || !missed { // it may have led to another page, even at this moment
			return
		}
	}
	p.tb.Fatalf("the mouse does not reach %s", selector)
}

// visit goes to a view, as a link would, and waits until it has its title.
func (p *page) visit(hash, title string) {
	p.tb.Helper()
	eval[chromedp.Void](p, fmt.Sprintf(`location.hash = %q`, hash))
	// Before it stands whether somebody is needed.
	p.until(fmt.Sprintf(`document.title.replace(/^(✕|\(\d+\)) /, "") === %q && document.querySelector("h1")`, title))
}

// screen sets the size of the window.
func (p *page) screen(width, height int64) {
	p.tb.Helper()
	p.do(chromedp.EmulateViewport(width, height))
}

// theme is what the system of the user has chosen, light or dark.
func (p *page) theme(name string) {
	p.tb.Helper()
	_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}},
	})
	if err != nil {
		p.tb.Fatal(err)
	}
}

// zone sets the user's time zone, and loads the page again.
func (p *page) zone(name string) {
	p.tb.Helper()
	if _, err := chromedp.Call(p.ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: name}); err != nil {
		p.tb.Fatal(err)
	}
	p.do(chromedp.Reload())
}

// axe is the accessibility checker of Deque, unmodified; its license lies beside it.
func axe(t *testing.T) string {
	t.Helper()
	script, err := os.ReadFile(filepath.Join("..", "..", "..", "web", "testdata", "axe-core", "axe.min.js"))
	if err != nil {
		t.Fatal(err)
	}
	return string(script)
}

// sender is a producer that a test plays, request by request.
type sender struct {
	g         *serverProcess
	topic     string
	partition int
	pid       int64
}

// smallIDs drops the client's wish for a random producer id, so that tests can name the producers 0, 1 and 2.
type smallIDs struct{}

func (smallIDs) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Del("Prefer")
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
}

func (g *serverProcess) newSender(topic string, partition int) *sender {
	g.tb.Helper()
	client, err := producer.NewClient(g.url, append(slices.Clip(g.options), producer.WithTransport(smallIDs{}))...)
	if err != nil {
		g.tb.Fatal(err)
	}
	id, err := client.AllocateProducer(context.Background())
	if err != nil {
		g.tb.Fatal(err)
	}
	return &sender{g: g, topic: topic, partition: partition, pid: id.PID}
}

// send appends a batch of JSON values.
func (s *sender) send(epoch, baseSeq int64, values ...string) (openapi.AppendResponse, error) {
	return s.sendBy(s.g.client, epoch, baseSeq, values...)
}

func (s *sender) sendBy(client *producer.Client, epoch, baseSeq int64, values ...string) (openapi.AppendResponse, error) {
	var b batch.Builder
	for i, v := range values {
		b.Add(&batch.Record{
			Key: fmt.Appendf(nil, "order-%d", baseSeq+int64(i)), KeyForm: batch.FormText,
			Value: []byte(v), ValueForm: batch.FormJSON, Timestamp: batch.NoTimestamp,
		})
	}
	seq := &producer.Sequence{PID: s.pid, Epoch: epoch, BaseSeq: baseSeq}
	return client.AppendBatch(context.Background(), s.topic, s.partition, seq, b.Build().Bytes)
}

// stored sends a batch that must be taken.
func (s *sender) stored(epoch, baseSeq int64, values ...string) openapi.AppendResponse {
	s.g.tb.Helper()
	r, err := s.send(epoch, baseSeq, values...)
	if err != nil {
		s.g.tb.Fatal(err)
	}
	return r
}

// refused sends a batch that must be refused with a code, without a wait for those before it.
func (s *sender) refused(code producer.Code, epoch, baseSeq int64, values ...string) {
	s.g.tb.Helper()
	client, err := producer.NewClient(s.g.url, producer.WithHeader("Prefer", "wait=0"))
	if err != nil {
		s.g.tb.Fatal(err)
	}
	defer client.CloseIdleConnections()
	if _, err := s.sendBy(client, epoch, baseSeq, values...); err == nil || !strings.Contains(err.Error(), string(code)) {
		s.g.tb.Fatalf("got %v, want %s", err, code)
	}
}
