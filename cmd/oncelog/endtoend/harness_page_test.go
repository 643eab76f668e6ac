package endtoend

import (
	"context"
	"fmt"
	"os"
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
	"github.com/chromedp/chromedp/kb"

	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// markup is a text that would become HTML elements if the page failed to escape it.
const markup = `<img src=x><b>"bold"/&amp;?#%</b>`

const paidOrderJSON = `{"order":17,"state":"paid","amount":129.9}`

// page is a server's status page in a real browser. The test fails if the page writes an error to the console, violates
// its content security policy, or sends a request to another host.
type page struct {
	tb  testing.TB
	ctx context.Context // the browser's own
	url string
	// allowFailedRequests tolerates the console errors that browsers log for failed connections and for statuses above
	// 399. It applies to the whole test, because the first such error may come before openPage returns.
	allowFailedRequests atomic.Bool
	// allowScriptErrors tolerates the exceptions and console errors that occur after it is set.
	allowScriptErrors atomic.Bool

	mu       sync.Mutex
	faults   []string
	requests []*network.Request // of GET /events
}

// longTimeout limits a whole browser test, and other slow operations. It is generous enough for a busy machine.
const longTimeout = 5 * time.Minute

// browser is shared by all tests, because starting one takes longer than most tests do.
var browser struct {
	once sync.Once
	ctx  context.Context // the browser's own
	err  error
	stop func()
}

// openPage opens the server's status page in a tab that shares no state with other tabs.
func openPage(t *testing.T, g *serverProcess) *page {
	t.Helper()
	program := testenv.FindChromium(t)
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

	ctx, cancel := context.WithTimeout(browser.ctx, longTimeout)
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
			if !p.allowFailedRequests.Load() || !strings.HasPrefix(f, "log: Failed to load resource") {
				t.Error(f)
			}
		}
	})

	p.setViewport(1440, 900)
	p.do(chromedp.Navigate(p.url + "/"))
	return p
}

// watch records the browser events that fail the test. Violations of the content security policy arrive as log entries.
func (p *page) watch(event any) {
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		if !p.allowScriptErrors.Load() {
			p.addFault("exception: %s %+v", e.ExceptionDetails.Text, e.ExceptionDetails.Exception)
		}
	case *runtime.EventConsoleAPICalled:
		isComplaint := e.Type == runtime.ConsoleAPICalledTypeError || e.Type == runtime.ConsoleAPICalledTypeWarning
		if isComplaint && !p.allowScriptErrors.Load() {
			p.addFault("console: %s %s", e.Type, e.Args[0].Value)
		}
	case *log.EventEntryAdded:
		if strings.Contains(e.Entry.Text, "status of 404") && slices.Contains([]string{"source", "push"}, path.Base(e.Entry.URL)) {
			return // the page learns from a 404 that there is no source or push
		}
		if isPageOnKafka() && strings.Contains(e.Entry.Text, "status of 501") {
			return // the page learns from a 501 what a gateway lacks
		}
		if e.Entry.Level == log.EntryLevelError || e.Entry.Level == log.EntryLevelWarning {
			p.addFault("log: %s %s", e.Entry.Text, e.Entry.URL)
		}
	case *network.EventRequestWillBeSent:
		if !strings.HasPrefix(e.Request.URL, p.url+"/") && !strings.HasPrefix(e.Request.URL, "data:") {
			p.addFault("a request to %s", e.Request.URL)
		}
		if strings.HasPrefix(e.Request.URL, p.url+"/events") {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.requests = append(p.requests, e.Request)
		}
	}
}

func (p *page) addFault(format string, args ...any) {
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

// eval runs JavaScript on a page and returns the result. If that is a promise, eval waits for it.
func eval[T any](p *page, script string) T {
	p.tb.Helper()
	value, err := chromedp.Run(p.ctx, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
	if err != nil {
		p.tb.Fatalf("%s: %v", script, err)
	}
	return value
}

// waitUntil waits until a JavaScript expression is true. Each attempt is a separate script, because the page may
// navigate meanwhile, which ends running scripts.
func (p *page) waitUntil(expression string) {
	p.tb.Helper()
	script := `(() => {
		try {
			return Boolean(` + expression + `);
		} catch {
			return false; // the element does not exist yet
		}
	})()`

	err := poll(time.Minute, func() error {
		ok, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool](script))
		if ok && err == nil {
			return nil
		}
		if p.ctx.Err() != nil {
			p.tb.Fatal(err)
		}
		return fmt.Errorf("still waiting until %s", expression)
	})
	if err != nil {
		p.tb.Fatalf("%v\nThe page shows:\n%s", err, eval[string](p, `document.querySelector("main").innerText`))
	}
}

// waitForText waits until the text of an element contains words.
func (p *page) waitForText(selector, words string) {
	p.tb.Helper()
	p.waitUntil(fmt.Sprintf(`document.querySelector(%q)?.textContent.includes(%q)`, selector, words))
}

// text returns the text of the first element that matches selector.
func (p *page) text(selector string) string {
	p.tb.Helper()
	return eval[string](p, fmt.Sprintf(`document.querySelector(%q)?.textContent ?? "(nothing)"`, selector))
}

// texts returns the texts of all elements that match selector.
func (p *page) texts(selector string) []string {
	p.tb.Helper()
	return eval[[]string](p, fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent)`, selector))
}

// click waits until an element is visible, scrolls to it, and clicks it with the mouse.
func (p *page) click(selector string) {
	p.tb.Helper()
	eval[chromedp.Void](p,
		fmt.Sprintf(`window.hit = false; document.addEventListener("click", e => { window.hit ||= !!e.target.closest(%q) }, true)`, selector))
	for range 10 { // content that has just loaded may move the element away from the mouse
		p.do(chromedp.Click(chromedp.CSS(selector)))
		missed, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool](`window.hit === false`))
		if err != nil || !missed { // an error means that the click has started a navigation
			return
		}
	}
	p.tb.Fatalf("every click missed %s", selector)
}

// visit navigates to a view, as a link would, and waits until the page has the given title.
func (p *page) visit(hash, title string) {
	p.tb.Helper()
	eval[chromedp.Void](p, fmt.Sprintf(`location.hash = %q`, hash))
	// The title may have a prefix that signals problems.
	p.waitUntil(fmt.Sprintf(`document.title.replace(/^(✕|\(\d+\)) /, "") === %q && document.querySelector("h1")`, title))
}

// setViewport sets the size of the window.
func (p *page) setViewport(width, height int64) {
	p.tb.Helper()
	p.do(chromedp.EmulateViewport(width, height))
}

// setTheme sets the user's preferred color scheme, "light" or "dark".
func (p *page) setTheme(name string) {
	p.tb.Helper()
	_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}},
	})
	if err != nil {
		p.tb.Fatal(err)
	}
}

// setTimeZone sets the user's time zone, and loads the page again.
func (p *page) setTimeZone(name string) {
	p.tb.Helper()
	if _, err := chromedp.Call(p.ctx, emulation.SetTimezoneOverride,
		emulation.SetTimezoneOverrideParams{TimezoneID: name}); err != nil {
		p.tb.Fatal(err)
	}
	p.do(chromedp.Reload())
}

// axeScript returns the source of axe-core, Deque's accessibility checker. The file is unmodified, and its license is
// next to it.
func axeScript(t *testing.T) string {
	t.Helper()
	script, err := os.ReadFile(filepath.Join("..", "..", "..", "web", "testdata", "axe-core", "axe.min.js"))
	if err != nil {
		t.Fatal(err)
	}
	return string(script)
}

// useToken enters a token into the page's sign-in form.
func (p *page) useToken(token string) {
	p.tb.Helper()
	p.waitForText("#sentence", "This server requires a token.")
	eval[string](p, `document.querySelector("#token").value = "`+token+`"`)
	p.click("main form button")
	p.waitForText("#live", "live")
}

// clickButton clicks the visible button with the given name inside the element that within selects.
func (p *page) clickButton(within, name string) {
	p.tb.Helper()
	p.waitUntil(fmt.Sprintf(`(document.querySelector("[data-press]")?.removeAttribute("data-press"),
		[...document.querySelectorAll(%q)].find((b) => b.textContent === %q && b.checkVisibility()).toggleAttribute("data-press"))`, within+" button", name))
	p.click("[data-press]")
}

const (
	// screenshotsVariable names the directory to which screenshots of the views are written, if it is set.
	// docs/status-light.png and status-dark.png are the upper part of the calm-… screenshots after five minutes:
	//
	//	ONCELOG_SCREENSHOTS=/tmp/pictures ONCELOG_SCENE=5m10s go test -run TestPageLook -timeout 20m ./cmd/oncelog/endtoend
	screenshotsVariable = "ONCELOG_SCREENSHOTS"
	// sceneTimeVariable sets how long the simulated traffic runs before the first screenshot.
	sceneTimeVariable = "ONCELOG_SCENE"
)

// wantNoOverflow fails the test if the page is wider than the window.
func (p *page) wantNoOverflow(name string) {
	p.tb.Helper()
	wide := eval[[]string](p, `document.documentElement.scrollWidth <= innerWidth ? [] :
		[...document.querySelectorAll("body *")].filter((e) => e.getBoundingClientRect().right > innerWidth + 1)
			.slice(0, 5).map((e) => e.tagName + "." + e.getAttribute("class") + ": " + e.textContent.slice(0, 60))`)
	if len(wide) > 0 {
		p.tb.Errorf("%s is wider than the window: %q", name, wide)
	}
}

// wantAccessible fails the test if axe-core finds a serious or critical violation.
func (p *page) wantAccessible(name string) {
	p.tb.Helper()
	found := eval[struct {
		Rules  int      `json:"rules"`
		Faults []string `json:"faults"`
	}](p, `axe.run().then((r) => ({
		rules: r.passes.length,
		faults: r.violations.filter((v) => v.impact === "serious" || v.impact === "critical")
			.map((v) => v.impact + ": " + v.id + ": " + v.nodes.map((n) => n.html + " " + n.failureSummary).slice(0, 3).join("\n")),
	}))`)
	if found.Rules < 10 {
		p.tb.Errorf("%s: got %d passing accessibility rules, want at least 10; the page may be empty", name, found.Rules)
	}

	for _, fault := range found.Faults {
		p.tb.Errorf("%s: %s", name, fault)
	}
}

// saveScreenshot saves a screenshot if ONCELOG_SCREENSHOTS names a directory.
func (p *page) saveScreenshot(name string) {
	p.tb.Helper()
	dir := os.Getenv(screenshotsVariable)
	if dir == "" {
		return
	}

	data, err := chromedp.Run(p.ctx, chromedp.FullScreenshot(100))
	if err != nil {
		p.tb.Fatal(err)
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		p.tb.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name+".png"), data, 0o600); err != nil {
		p.tb.Fatal(err)
	}
}

// search puts a text into the search box of the records, and presses Enter.
func (p *page) search(text string) {
	p.tb.Helper()
	p.waitUntil(`document.querySelector("#records-search")`)
	eval[string](p, fmt.Sprintf(`document.querySelector("#records-search").value = %q`, text))
	p.do(chromedp.SendKeys(chromedp.CSS("#records-search"), kb.Enter))
}

// wordsForStore returns the words that the test's server uses for something.
func wordsForStore(onServer, onGateway string) string {
	if isPageOnKafka() {
		return onGateway
	}
	return onServer
}

// summaryForStore returns the summary of a search as the test's server words it. A gateway counts offsets.
func summaryForStore(summary string) string {
	if !isPageOnKafka() {
		return summary
	}
	return strings.NewReplacer(
		" records.", " offsets.", " record.", " offset.", "(1 searched)", "(1 offset searched)", " searched)", " offsets searched)",
	).Replace(summary)
}

// wantSearchResults waits until the search has ended with the summary, and lists the records at the given positions.
func (p *page) wantSearchResults(summary string, positions ...string) {
	p.tb.Helper()
	summary = summaryForStore(summary)

	// On a slow machine, a search for half of a typed text can end with the same summary, and is then replaced.
	eventually(p.tb, func() error {
		p.waitForText("#search-progress", summary)
		got := p.texts("#search-results .record-place")
		return errorUnless(slices.Equal(got, positions), "%s The list has %q, want %q", summary, got, positions)
	})
}

// waitForMainText waits until the visible text of the view contains words.
func (p *page) waitForMainText(words string) {
	p.tb.Helper()
	p.waitUntil(fmt.Sprintf(`document.querySelector("main").innerText.includes(%q)`, words))
}

// checkAppearance checks a view's escaping and accessibility, and its layout at two widths and in both themes.
func (p *page) checkAppearance(name string) {
	p.tb.Helper()
	if found := p.texts("main img, main b, #verdict img, #verdict b"); len(found) > 0 {
		p.tb.Errorf("%s: a user's text became markup: %q", name, found)
	}

	eval[chromedp.Void](p, axeScript(p.tb.(*testing.T)))
	for _, width := range []int64{390, 1440} {
		for _, theme := range []string{"light", "dark"} {
			p.setViewport(width, 900)
			p.setTheme(theme)
			p.wantNoOverflow(name)
			p.saveScreenshot(fmt.Sprintf("%s-%d-%s", name, width, theme))
		}
	}
	p.wantAccessible(name)
}
