package web_test

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/openapi/spec"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/server/webhook/signature"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// docsPage is a browser that is connected to a server with an empty store.
type docsPage struct {
	tb  testing.TB
	ctx context.Context // the browser's own
	url string

	mu              sync.Mutex
	violations      []string // errors and forbidden requests of the page
	expectedFailure string   // part of the message about a request that is meant to fail
}

// browserTimeout allows for a busy machine with two cores. The tests wait only as long as they must.
const browserTimeout = 8 * time.Minute

// openDocs starts a server and a browser.
func openDocs(t *testing.T) *docsPage {
	t.Helper()
	return openBrowser(t, newAPI(t))
}

// newAPI returns the handler of a server with an empty store.
func newAPI(t *testing.T) *server.Server {
	t.Helper()
	key, err := webhook.KeyIn(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	// The example of a push has a host name, which must not be looked up.
	offline := func(context.Context, string) ([]netip.Addr, error) { return nil, errors.New("there is no network") }
	api, err := server.New(server.Options{SecretKey: key, PushGuard: push.Guard{Resolve: offline}})
	if err != nil {
		t.Fatal(err)
	}

	st, err := bolt.Open(t.TempDir(), bolt.Options{DiskReserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { st.Close() })
	api.Serve(st)
	t.Cleanup(api.Drain)
	return api
}

// openBrowser serves a handler, and starts a browser. When the test ends, no page may have written an error to the
// console, violated its content security policy, or sent a request to another host.
func openBrowser(t *testing.T, handler http.Handler) *docsPage {
	t.Helper()
	chromium := testenv.FindChromium(t)
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)

	options := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]), chromedp.ExecPath(chromium),
		chromedp.DisableGPU, chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox)
	}

	ctx, cancel := context.WithTimeout(context.Background(), browserTimeout)
	t.Cleanup(cancel)
	ctx, stop := chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(stop)
	ctx, stop = chromedp.NewContext(ctx)
	t.Cleanup(stop)

	p := &docsPage{tb: t, ctx: ctx, url: s.URL}
	if err := chromedp.Listen(ctx, p.watch); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, f := range p.violations {
			t.Error(f)
		}
	})
	return p
}

// watch records the page's errors and forbidden requests. Policy violations arrive as log entries.
func (p *docsPage) watch(event any) {
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		p.noteViolation("exception: %s", e.ExceptionDetails.Text)
	case *runtime.EventConsoleAPICalled:
		if e.Type == runtime.ConsoleAPICalledTypeError || e.Type == runtime.ConsoleAPICalledTypeWarning {
			p.noteViolation("console: %s %s", e.Type, e.Args[0].Value)
		}
	case *log.EventEntryAdded:
		if e.Entry.Level == log.EntryLevelError || e.Entry.Level == log.EntryLevelWarning {
			p.noteViolation("log: %s %s", e.Entry.Text, e.Entry.URL)
		}
	case *network.EventRequestWillBeSent:
		target := strings.Replace(e.Request.URL, "//"+proxyUser+":"+proxyPassword+"@", "//", 1)
		if !strings.HasPrefix(target, p.url+"/") && !strings.HasPrefix(target, "data:") {
			p.noteViolation("a request to %s", e.Request.URL)
		}
	}
}

// expectFailure tolerates the browser's complaints that contain words, for the rest of the test.
func (p *docsPage) expectFailure(words string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expectedFailure = words
}

func (p *docsPage) noteViolation(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if text := fmt.Sprintf(format, args...); p.expectedFailure == "" || !strings.Contains(text, p.expectedFailure) {
		p.violations = append(p.violations, text)
	}
}

func (p *docsPage) run(steps ...chromedp.Action[chromedp.Void]) {
	p.tb.Helper()
	if err := chromedp.Do(p.ctx, steps...); err != nil {
		p.tb.Fatal(err)
	}
}

// eval runs JavaScript, and waits for its promise if it returns one.
func eval[T any](p *docsPage, script string) T {
	p.tb.Helper()
	value, err := chromedp.Run(p.ctx, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
	if err != nil {
		p.tb.Fatal(err)
	}
	return value
}

func (p *docsPage) setViewport(width, height int64) {
	p.tb.Helper()
	p.run(chromedp.EmulateViewport(width, height))
}

// setTheme emulates the color scheme of the user's system, light or dark.
func (p *docsPage) setTheme(name string) {
	p.tb.Helper()
	_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}},
	})
	if err != nil {
		p.tb.Fatal(err)
	}
}

// open loads the page about the API and waits until all of the document is shown.
func (p *docsPage) open() {
	p.tb.Helper()
	p.run(chromedp.Navigate(p.url + "/docs"))
	p.waitFor(`document.querySelector(".opblock")`)
}

// waitFor waits until a JavaScript expression is truthy.
func (p *docsPage) waitFor(expression string) {
	p.tb.Helper()
	eval[chromedp.Void](p, `(async () => {
		while (!(`+expression+`)) await new Promise(done => setTimeout(done, 20));
	})()`)
}

// overflowScript is an expression that lists the elements that overflow the right edge of the screen.
const overflowScript = `[...document.querySelectorAll("body *")].filter(e => e.getBoundingClientRect().right > innerWidth + 1)
	.slice(0, 5).map(e => e.tagName + "." + e.className + ": " + e.textContent.slice(0, 60))
	.concat(document.documentElement.scrollWidth > innerWidth ? ["the page scrolls sideways"] : [])`

// response is what Swagger UI shows after Execute.
type response struct {
	Status string
	Body   string
	Wide   []string
}

func (a *response) check(t *testing.T, operation string) {
	t.Helper()
	if !strings.HasPrefix(a.Status, "2") || strings.Contains(a.Status, "Undocumented") {
		t.Errorf("%s: got %s, want a documented 2xx status: %s", operation, a.Status, a.Body)
	}
	if len(a.Wide) > 0 {
		t.Errorf("%s is wider than the screen: %q", operation, a.Wide)
	}
}

// tryOut opens an operation, presses Try it out and then Execute, and closes it again.
// It returns what Swagger UI shows of the response.
func (p *docsPage) tryOut(operation string) response {
	p.tb.Helper()
	return eval[response](p, `(async () => {
		const until = async get => {
			for (let got; ; await new Promise(done => setTimeout(done, 20))) if ((got = get())) return got;
		};
		// Each click draws all that is unfolded, which takes long. So only this section is.
		const tags = [...document.querySelectorAll(".opblock-tag")];
		window.sections ??= new Map([...document.querySelectorAll(".opblock")]
			.map(op => [op.id.split("-").pop(), op.closest(".opblock-tag-section").querySelector(".opblock-tag").id]));
		tags.filter(tag => (tag.dataset.isOpen === "true") !== (tag.id === sections.get("`+operation+`"))).forEach(tag => tag.click());
		const op = await until(() => document.querySelector('.opblock[id$="-`+operation+`"]'));
		const toggle = () => op.querySelector(".opblock-summary-control").click();
		if (!op.classList.contains("is-open")) toggle();
		const start = await until(() => op.querySelector(".try-out__btn"));
		if (!start.classList.contains("cancel")) start.click();
		const execute = await until(() => op.querySelector(".execute"));
		op.querySelector(".btn-clear")?.click(); // the answer before this one
		await until(() => !op.querySelector(".live-responses-table"));
		execute.click();
		const row = await until(() => op.querySelector(".live-responses-table tbody tr, .validation-errors"));
		const shown = row.matches(".validation-errors") ? { Status: "not sent", Body: row.textContent, Wide: [] } : {
			Status: row.querySelector(".response-col_status").textContent,
			Body: row.querySelector(".response-col_description").textContent,
			Wide: `+overflowScript+`,
		};
		toggle();
		return shown;
	})()`)
}

// tourOperations are the operations that the page tells a newcomer to click.
var tourOperations = []string{"putTopic", "allocateProducer", "appendBatch", "appendBatch", "readTopic"}

// sequenceOperations store records with sequence numbers, which the other examples expect.
var sequenceOperations = []string{"createTopic", "allocateProducer", "appendBatch", "appendBatch", "readRecords"}

// alwaysTriedOperations are tried even without -docs.all. The first needs the producer ID that the page has allocated,
// and the second creates what deleteSnapshot deletes.
var alwaysTriedOperations = []string{"listPartitionProducers", "takeSnapshots"}

// finalOperations change what the other operations read: first the end of the partition, and then what is stored.
var finalOperations = []string{
	"appendOneRecord", "transact", "appendBatches", "describeKey", "tellStory",
	"eraseRecords", "trimRecords", "expireProducer", "deleteSnapshot", "closeTopic", "deleteTopic",
}

// webhookOperations are the operations for webhooks, in an order in which each finds what it needs.
var webhookOperations = []string{
	"putSource", "describeSource", "testWebhook", "receiveWebhook", "describeEvent", "updateSource", "deleteSource",
	"putPush", "describePush", "listDeadLetters", "resendRecord", "dismissDeadLetters", "pausePush", "deletePush",
	"retryDeadLetters",
}

// docsAll is set by .ci/run. It is off by default, because Swagger UI is slow for each operation.
var docsAll = flag.Bool("docs.all", false, "whether TestDocsExamplesWork tries every operation")

// TestDocsExamplesWork stores numbered records and then clicks other operations, in the order of the page, with
// nothing but the examples that are filled in, on a small screen. The server has been used
// before: a topic has the name that the document gives, and another producer has an ID.
func TestDocsExamplesWork(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.send(http.MethodPut, "/topics/orders", `{"partitions":3}`, http.Header{})
	p.send(http.MethodPost, "/producers", "", http.Header{})
	p.setViewport(360, 740)
	p.open()

	shown := eval[[]string](p, `[...document.querySelectorAll(".opblock")].map(op => op.id.split("-").pop())`)
	if want := documentedOperations(t); !slices.Equal(slices.Sorted(slices.Values(shown)), want) {
		t.Errorf("the page shows the operations %v, want %v", shown, want)
	}

	var responses []response
	for _, operation := range sequenceOperations {
		a := p.tryOut(operation)
		a.check(t, operation)
		responses = append(responses, a)
	}
	if t.Failed() {
		return // the others need what these have made
	}
	if first, again := responses[2].Body, responses[3].Body; !strings.Contains(first, `"duplicate": false`) ||
		!strings.Contains(again, `"duplicate": true`) {
		t.Errorf("the append and its retry got\n%s\n%s\nwant only the retry to be a duplicate", first, again)
	}

	if read := responses[4].Body; !strings.Contains(read, `"nextOffset": 3`) {
		t.Errorf("readRecords got %s, want nextOffset 3", read)
	}
	allocated := regexp.MustCompile(`"pid": [1-9]\d*,`).FindString(responses[1].Body)

	ordered := slices.Concat(sequenceOperations, webhookOperations, finalOperations)
	rest := slices.DeleteFunc(shown, func(operation string) bool {
		return operation == "events" || slices.Contains(ordered, operation) ||
			!*docsAll && !slices.Contains(alwaysTriedOperations, operation)
	})

	topic := eval[string](p, `document.querySelector("#topic").textContent`)
	if rest = append(rest, finalOperations...); *docsAll {
		rest = slices.Insert(rest, len(rest)-2, webhookOperations...) // before the topic is closed and deleted
	}

	for _, operation := range rest {
		switch operation {
		case "receiveWebhook":
			p.mu.Lock()
			p.expectedFailure = "401 (Unauthorized)"
			p.mu.Unlock()
		case "retryDeadLetters":
			p.send(http.MethodPut, "/topics/orders-billing-retry", "{}", http.Header{})
		case "describeEvent":
			p.sendSigned(topic, `{"id":"evt_1"}`)
		}

		a := p.tryOut(operation)
		if operation != "receiveWebhook" {
			a.check(t, operation)
		} else if a.Status != "401" || !strings.Contains(a.Body, "bad-signature") { // the page cannot sign
			t.Errorf("%s: got %s %s, want 401 bad-signature", operation, a.Status, a.Body)
		}
		if operation == "listPartitionProducers" && (allocated == "" || !strings.Contains(a.Body, allocated)) {
			t.Errorf("the examples do not use the producer id that the page has allocated: %s", a.Body)
		}
	}
}

// sendSigned sends an event as Stripe would, with the secret of the example of a source.
func (p *docsPage) sendSigned(topic, event string) {
	p.tb.Helper()
	signer, err := signature.NewSigner("stripe", []string{"whsec_c2VjcmV0IG9mIGFuIGV4YW1wbGU="})
	if err != nil {
		p.tb.Fatal(err)
	}
	header := http.Header{}
	signer.Sign(header, "", []byte(event), time.Now())
	p.send(http.MethodPost, "/hooks/"+topic, event, header)
}

// send sends a request directly, because the page fills in no optional header.
func (p *docsPage) send(method, path, body string, header http.Header) {
	p.tb.Helper()
	r, err := http.NewRequestWithContext(p.ctx, method, p.url+path, strings.NewReader(body))
	if err != nil {
		p.tb.Fatal(err)
	}

	r.Header = header
	r.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		p.tb.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusBadRequest {
		p.tb.Fatalf("%s %s: got %s, want a status below 400", method, path, response.Status)
	}
}

// documentedOperations returns the sorted operation IDs of the OpenAPI document.
func documentedOperations(t *testing.T) []string {
	t.Helper()
	var document struct {
		Paths map[string]map[string]struct{ OperationID string }
	}
	if err := json.Unmarshal(spec.JSON(), &document); err != nil {
		t.Fatal(err)
	}

	var all []string
	for _, methods := range document.Paths {
		for _, op := range methods {
			all = append(all, op.OperationID)
		}
	}

	slices.Sort(all)
	return all
}

// On a phone, producers, batches and snapshots come first, beginning on the first two screens, and the tour works.
func TestDocsOnAPhone(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	const height = 664 // what a browser leaves of a phone's screen
	p.setViewport(390, height)
	p.open()

	first := eval[struct {
		ID     string
		Bottom float64
	}](p,
		`({ID: document.querySelector(".opblock").id, Bottom: document.querySelector(".opblock").getBoundingClientRect().bottom})`)
	if !strings.HasSuffix(first.ID, "-allocateProducer") || first.Bottom > 2*height {
		t.Errorf("the first operation is %+v, want allocateProducer within two screens", first)
	}

	leading := eval[[]string](p,
		`[...document.querySelectorAll(".opblock-tag-section")].map(section => section.querySelector(".opblock").id.split("-").pop())`)
	if want := []string{"allocateProducer", "appendBatch", "takeSnapshots"}; !slices.Equal(leading[:3], want) {
		t.Errorf("the sections begin with %q, want %q first", leading, want)
	}

	for i, want := range []string{`"partitions"`, `"pid"`, `"duplicate": false`, `"duplicate": true`, `"offset": 2`} {
		a := p.tryOut(tourOperations[i])
		if a.check(t, tourOperations[i]); !strings.Contains(a.Body, want) {
			t.Errorf("%s lacks %s: %s", tourOperations[i], want, a.Body)
		}
	}
}

// The form for a batch is short, and sends nothing that the user has not asked for. Its optional parameters are one
// click away.
func TestDocsBatchFormIsShort(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.setViewport(1280, 900)
	p.open()
	topic := eval[string](p, `document.querySelector("#topic").textContent`)
	p.send(http.MethodPut, "/topics/"+topic, "{}", http.Header{})
	pid := p.allocateProducer()
	p.open()

	const form = `document.querySelector("#operations-records-appendBatch")`
	find := func(selector string) string { return fmt.Sprintf("%s.querySelector(%q)", form, selector) }
	click := func(selector string) {
		p.waitFor(find(selector))
		eval[chromedp.Void](p, find(selector)+".click()")
	}
	visibleFields := func() []string {
		return eval[[]string](p, `[...`+form+`.querySelectorAll("[data-param-name]")]
			.filter(row => row.checkVisibility()).map(row => row.dataset.paramName)`)
	}

	click(".opblock-summary-control")
	click(".try-out__btn")
	p.waitFor(find("textarea") + "?.value")
	for _, width := range []int64{390, 1280} {
		p.setViewport(width, 900)
		distance := eval[float64](p, find(".execute")+".getBoundingClientRect().bottom - "+form+".getBoundingClientRect().top")
		if distance > 900 {
			t.Errorf("at a width of %d px, Execute ends %.0f px below the heading, want at most 900", width, distance)
		}
		if got, want := visibleFields(), []string{"topic", "partition"}; !slices.Equal(got, want) {
			t.Errorf("at a width of %d px, the form shows the fields %q, want %q", width, got, want)
		}
	}

	click(".execute")
	p.waitFor(find(".live-responses-table"))
	curl := eval[string](p, find(".curl")+`.textContent.replace(/\\\n */g, "")`)
	want := "curl -X 'POST' '" + p.url + "/topics/" + topic + "/partitions/0/batches' -H 'Content-Type: application/json' " +
		`-d '{"pid":` + pid + `,"epoch":0,"baseSeq":0,"records":[{"value":"a"},{"value":"b"},{"value":"c"}]}'`
	if curl != want {
		t.Errorf("got the command\n%s\nwant\n%s", curl, want)
	}
	if got := eval[string](p, find(".live-responses-table")+".textContent"); strings.Contains(got, "Request duration") {
		t.Errorf("got %q, want no duration, because it would include the page's rendering", got)
	}

	click(".fold button")
	p.waitFor(find(`.fold [aria-expanded="true"]`))
	if got := visibleFields(); !slices.Contains(got, "pid") || !slices.Contains(got, "Prefer") {
		t.Errorf("the unfolded form shows the fields %q, want also those from pid to Prefer", got)
	}
}

// TestDocsTour follows the links of the page with the mouse.
func TestDocsTour(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.setViewport(1280, 900)
	p.open()

	for _, operation := range []string{"putTopic", "readTopic", "receiveWebhook"} {
		p.run(
			chromedp.ScrollIntoView(chromedp.CSS("h1")),
			chromedp.Click(chromedp.CSS(`a[href$="/`+operation+`"]`), chromedp.NodeVisible),
		)
		p.waitFor(`document.querySelector('.opblock.is-open[id$="-` + operation + `"] .try-out__btn')`)
		p.waitFor(`Math.abs(document.querySelector('.opblock[id$="-` + operation + `"]').getBoundingClientRect().top) < 100`)
	}

	eval[chromedp.Void](p, `document.querySelector('.opblock[id$="-events"] .opblock-summary-control').click()`)
	p.waitFor(`document.querySelector('.opblock[id$="-events"] .responses-wrapper')`)
	if eval[bool](p, `document.querySelector('.opblock[id$="-events"] .try-out__btn') !== null`) {
		t.Error("the event stream has a Try it out button, want none, because the stream never ends")
	}
}

// TestDocsFollowSystemTheme expects the page to follow the theme of the system.
func TestDocsFollowSystemTheme(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	colours := func(theme string) string {
		p.setTheme(theme)
		p.open()
		if got := eval[bool](p, `document.documentElement.classList.contains("dark-mode")`); got != (theme == "dark") {
			t.Errorf("with the %s theme, Swagger UI's dark mode is %v, want %v", theme, got, !got)
		}
		return eval[string](p,
			`getComputedStyle(document.querySelector(".opblock")).backgroundColor + `+
				`getComputedStyle(document.querySelector(".opblock-summary-path")).color`)
	}

	if light, dark := colours("light"), colours("dark"); light == dark {
		t.Errorf("both themes have the colors %s, want different ones", light)
	}
}

// axe is the accessibility checker of Deque, unmodified.
//
//go:embed testdata/axe-core/axe.min.js
var axe string

// TestProblemPagesAreAccessible checks that the page of each problem code fits on a small screen, and passes the
// accessibility checks in the light and the dark theme.
func TestProblemPagesAreAccessible(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.setViewport(360, 740)
	p.run(chromedp.Navigate(p.url + "/problems"))
	eval[chromedp.Void](p, axe)

	paths := []string{"/problems"}
	for _, problem := range openapi.ProblemTypes() {
		paths = append(paths, problem.Path())
	}

	for _, path := range paths {
		// The pages differ only in title and main element. Loading each page and the checker would be slower.
		eval[chromedp.Void](p, `(async () => {
			const page = new DOMParser().parseFromString(await (await fetch("`+path+`")).text(), "text/html");
			document.title = page.title;
			document.querySelector("main").replaceWith(page.querySelector("main"));
		})()`)

		if w := eval[[]string](p, overflowScript); len(w) > 0 {
			t.Errorf("%s is wider than the screen: %q", path, w)
		}

		for theme, rules := range map[string]string{"light": `{}`, "dark": `{ runOnly: ["color-contrast"] }`} {
			p.setTheme(theme)
			for _, v := range eval[[]string](p,
				`axe.run(`+rules+`).then(r => r.violations.map(v => v.impact + ": " + v.id + ": " + v.nodes[0].html))`) {
				t.Errorf("%s has an accessibility violation in the %s theme: %s", path, theme, v)
			}
		}
	}
}

// Each page's content security policy keeps the page's own scripts from sending requests to another origin.
func TestPolicyBlocksOtherOrigins(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	other := httptest.NewServer(nil)
	defer other.Close()

	u, err := url.Parse(other.URL)
	if err != nil {
		t.Fatal(err)
	}

	p.expectFailure(u.Host) // the browser may log the violation after the page has seen it

	for _, path := range []string{"/docs", "/problems"} {
		p.run(chromedp.Navigate(p.url + path))
		blocked := eval[bool](p, `new Promise(done => {
			addEventListener("securitypolicyviolation", () => done(true));
			fetch("`+other.URL+`/").then(() => done(false), () => {});
		})`)
		if !blocked {
			t.Errorf("%s can send a request to %s, want it blocked", path, other.URL)
		}
	}
}
