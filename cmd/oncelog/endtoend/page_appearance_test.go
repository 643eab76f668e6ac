package endtoend

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

const paidOrderJSON = `{"order":17,"state":"paid","amount":129.9}`

// play is what a healthy day looks like: producers that write at their pace, some of whose
// batches come twice or overtake each other.
func play(g *serverProcess) {
	g.tb.Helper()
	g.createTopic("orders", 2, openapi.TopicConfig{})
	g.createTopic("payments", 2, openapi.TopicConfig{})
	done := make(chan struct{})
	var wg sync.WaitGroup
	for i := range 8 {
		s := g.newManualProducer([]string{"orders", "payments"}[i/5], i%2)
		wg.Go(func() { s.play(rand.New(rand.NewPCG(1, uint64(i))), float64(i), done) })
	}
	g.tb.Cleanup(func() { close(done); wg.Wait() })
}

func (s *manualProducer) play(r *rand.Rand, phase float64, done <-chan struct{}) {
	began := time.Now()
	for seq := int64(0); ; {
		n := int64(1 + r.IntN(6))
		values := slices.Repeat([]string{paidOrderJSON}, int(n))
		switch r.IntN(60) {
		case 0: // overtakes
			ahead := make(chan struct{})
			go func() {
				defer close(ahead)
				_, _ = s.send(0, seq+n, paidOrderJSON)
			}()
			select {
			case <-done:
			case <-time.After(20 * time.Millisecond):
			}
			_, _ = s.send(0, seq, values...)
			<-ahead
			seq += n + 1
		case 1, 2, 3, 4: // comes again
			_, _ = s.send(0, seq, values...)
			fallthrough
		default:
			_, _ = s.send(0, seq, values...)
			seq += n
		}

		select {
		case <-done:
			return
		case <-time.After(time.Duration(r.ExpFloat64() * wave(time.Since(began), phase) * float64(150*time.Millisecond))):
		}
	}
}

// wave makes traffic come and go.
func wave(t time.Duration, phase float64) float64 {
	s := t.Seconds()
	return math.Exp(0.5*math.Sin(s/23+phase/9) + 0.35*math.Sin(s/7+phase/5))
}

// rough is what is long over when the pictures of a long scene are taken: an old instance
// that is fenced off, and a gap that is filled.
func rough(g *serverProcess) {
	g.tb.Helper()
	a, b := g.newManualProducer("orders", 0), g.newManualProducer("payments", 0)
	a.mustSend(0, 0, paidOrderJSON)
	a.mustSend(1, 0, paidOrderJSON)
	a.wantRefused(producer.CodeProducerFenced, 0, 1, paidOrderJSON)
	b.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, paidOrderJSON)
	b.mustSend(0, 0, paidOrderJSON)
}

// trouble adds everything that can go wrong. It gives a producer that waits for a batch.
func trouble(g *serverProcess) (waits int64) {
	g.tb.Helper()
	g.createTopic("refunds", 1, openapi.TopicConfig{})
	a, b, c := g.newManualProducer("refunds", 0), g.newManualProducer("refunds", 0), g.newManualProducer("refunds", 0)
	a.mustSend(0, 0, paidOrderJSON)
	a.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, paidOrderJSON)
	b.mustSend(0, 0, paidOrderJSON)
	b.mustSend(1, 0, paidOrderJSON, paidOrderJSON, paidOrderJSON)
	b.wantRefused(producer.CodeProducerFenced, 0, 1, paidOrderJSON)

	for i := range int64(7) {
		c.mustSend(0, 2*i, paidOrderJSON, paidOrderJSON)
	}
	c.wantRefused(producer.CodeSequenceReused, 0, 12, paidOrderJSON, `{"order":17,"state":"open"}`)

	go func() {
		_, _ = c.send(0, 18, paidOrderJSON, paidOrderJSON) // it is held while pictures are taken
	}()

	for _, consumer := range []string{"billing", "mail"} {
		if _, err := g.client.Claim(context.Background(), "orders", consumer, openapi.ClaimRequest{
			Member: "worker-1", TTLMs: new(time.Hour.Milliseconds()),
		}); err != nil {
			g.tb.Fatal(err)
		}
	}
	return c.pid
}

// sceneLength is how long the scene is played before the first picture.
func sceneLength(t *testing.T) time.Duration {
	t.Helper()
	text := os.Getenv(sceneTimeVariable)
	if text == "" {
		return 3 * time.Second
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// TestPageLook shows every view to a checker of accessibility, in both themes and at two
// widths, and holds it to the width of the window. It can also take pictures.
func TestPageLook(t *testing.T) {
	g := newPageServer(t, "--reorder-wait", "29s", "--push-allow", "127.0.0.1")
	play(g)
	t.Cleanup(g.kill) // to stop it would take until the end of what is held
	if length := sceneLength(t); length > 2*time.Minute {
		g.putPush("payments", "shop", openapi.PushRequest{URL: customersTarget(t, 0), Concurrency: new(16)})
		g.startWorker("orders", "ledger")
		time.Sleep(length / 3)
		rough(g)
		time.Sleep(length - length/3 - 20*time.Second)
		g.putPush("orders", "warehouse", openapi.PushRequest{
			URL: customersTarget(t, 60*time.Millisecond), Concurrency: new(16), From: "-8000",
		})
		time.Sleep(20 * time.Second)
	} else {
		time.Sleep(length)
	}

	p := openPage(t, g)
	eval[chromedp.Void](p, axeScript(t))
	for _, theme := range []string{"light", "dark"} {
		p.setTheme(theme)
		// What rough has left is marked as seen.
		p.waitUntil(`(document.querySelector(".urgent .links button")?.click(), document.querySelector("#sentence").textContent === "Nothing lost, nothing doubled.")`)
		p.wantAccessible("calm, " + theme)
		p.saveScreenshot("calm-1440-" + theme)
	}

	waits := trouble(g)
	views := []struct{ name, hash, title, ready string }{
		{"overview", "#/", "oncelog", `document.querySelectorAll(".urgent li").length >= 3`},
		{"topics", "#/topics", "Topics – oncelog", `document.querySelector("tbody tr")`},
		{
			"topic", "#/topics/orders", "orders – oncelog",
			`document.querySelector("tbody tr") && document.querySelector(".records li")`,
		},
		{
			"partition", "#/topics/refunds/0", "refunds/0 – oncelog",
			`document.querySelector(".records li") && document.querySelector("details").toggleAttribute("open", true) && (document.querySelector(".records details").open = true) && document.querySelector(".record-more")`,
		},
		{"producers", "#/producers", "Producers – oncelog", `document.querySelector("tbody tr")`},
		{
			"producer", fmt.Sprintf("#/producers/%d", waits), fmt.Sprintf("Producer %d – oncelog", waits),
			`document.querySelector(".blocks .gap") && document.querySelector(".findings li")`,
		},
		{"consumers", "#/consumers", "Consumers – oncelog", `document.querySelectorAll("tbody tr").length >= 2`},
		{"consumer", "#/consumers/orders/billing", "billing – oncelog", `document.querySelectorAll("tbody tr").length === 2`},
		{
			"try", "#/try", "Try it – oncelog",
			`(window.tried ??= document.querySelector("#try-fence").click() ?? true) && document.querySelector("#outcome").textContent.includes("deleted")`,
		},
		{"nowhere", "#/nowhere", "Page not found – oncelog", `true`},
	}

	p.allowFailedRequests.Store(true) // of what is tried
	for _, width := range []int64{1440, 390} {
		for _, v := range views {
			p.setViewport(width, 900)
			eval[chromedp.Void](p, `delete window.tried`)
			p.visit(v.hash, v.title)
			p.waitUntil(v.ready)
			for _, theme := range []string{"light", "dark"} {
				p.setTheme(theme)
				p.wantNoOverflow(v.name)
				if width > 390 || theme == "light" { // colours do not depend on the width
					p.wantAccessible(v.name + ", " + theme)
				}
				p.saveScreenshot(fmt.Sprintf("%s-%d-%s", v.name, width, theme))
			}
		}
	}
}

// TestPageKeyboard: without a mouse one gets to the content, to a view, and is told where
// one is.
func TestPageKeyboard(t *testing.T) {
	g := newPageServer(t)
	p := openPage(t, g)
	p.waitForText("#live", "live")

	focus := func() string {
		return eval[string](p, `document.activeElement.id || document.activeElement.textContent`)
	}
	p.do(chromedp.KeyEvent(kb.Tab))
	if got := focus(); got != "Skip to the content" {
		t.Errorf("first comes %q", got)
	}

	p.do(chromedp.KeyEvent(kb.Enter))
	p.waitUntil(`document.activeElement.id === "main" && location.hash !== "#main"`) // the view is the same
	eval[chromedp.Void](p, `document.querySelector('.page-nav a').focus()`)
	p.do(chromedp.KeyEvent(kb.Tab), chromedp.KeyEvent(kb.Enter))
	p.waitUntil(`document.title === "Topics – oncelog"`)
	if got := eval[string](p, `document.activeElement.tagName + " " + document.activeElement.textContent`); got != "H1 Topics" {
		t.Errorf("the focus is on %q", got)
	}
	if got := p.text(`.page-nav [aria-current="page"]`); got != "Topics" {
		t.Errorf("the current view is %q", got)
	}
}

// TestPageTheme: the page follows the system until another theme is chosen, and keeps it.
func TestPageTheme(t *testing.T) {
	g := newPageServer(t)
	p := openPage(t, g)
	ground := func() string { return eval[string](p, `getComputedStyle(document.body).backgroundColor`) }
	p.setTheme("light")
	light := ground()
	p.setTheme("dark")
	dark := ground()
	if light == dark {
		t.Fatalf("both are %s", light)
	}

	for _, want := range []struct{ text, ground string }{
		{"Theme: light", light}, {"Theme: dark", dark}, {"Theme: auto", dark}, {"Theme: light", light},
	} {
		p.click("#theme")
		if got := ground(); got != want.ground || p.text("#theme") != want.text {
			t.Errorf("%s: %s, want %s: %s", p.text("#theme"), got, want.text, want.ground)
		}
	}

	p.do(chromedp.Reload())
	if got := ground(); got != light || !strings.Contains(p.text("#theme"), "light") {
		t.Errorf("after a reload: %s", got)
	}
}
