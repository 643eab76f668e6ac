package endtoend

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// awaitFindings runs oncelog findings until it exits with a code and prints some words, and returns all that it printed.
func (g *serverProcess) awaitFindings(t *testing.T, code int, words string) string {
	t.Helper()
	var out strings.Builder
	waitUntil(t, startTimeout, "oncelog findings prints "+words, func() bool {
		out.Reset()
		return runCommand(t.Context(), []string{"findings", "--url", g.url}, nil, &out, &out) == code &&
			strings.Contains(out.String(), words)
	})
	return out.String()
}

// runAdvised runs the command that a pattern finds in a text.
func (g *serverProcess) runAdvised(t *testing.T, text, pattern string) {
	t.Helper()
	found := regexp.MustCompile("oncelog " + pattern).FindStringSubmatch(text)
	if found == nil {
		t.Fatalf("%s is not advised in: %s", pattern, text)
	}
	g.runWithURL(t, found[1])
}

// runWithURL runs a subcommand whose line may have "--", after which no flag can follow. It returns all that it printed.
func (g *serverProcess) runWithURL(t *testing.T, line string) string {
	t.Helper()
	var out strings.Builder
	if code := runCommand(t.Context(), slices.Insert(strings.Fields(line), 2, "--url", g.url), nil, &out, &out); code != 0 {
		t.Fatalf("oncelog %s exits with %d: %s", line, code, &out)
	}
	return out.String()
}

// newTargetWithStatus returns the URL of a target, and the status that it answers with.
func newTargetWithStatus(t *testing.T, first int32) (string, *atomic.Int32) {
	t.Helper()
	status := new(atomic.Int32)
	status.Store(first)
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(int(status.Load()))
	}))
	t.Cleanup(target.Close)
	return target.URL, status
}

func TestAdviceOfFindingsWorksForNamesThatLookLikeFlags(t *testing.T) {
	t.Parallel()
	for _, names := range [][2]string{{"-t", "--all"}, {"--", "--"}} {
		t.Run(names[0], func(t *testing.T) {
			t.Parallel()
			g := newServerProcess(t, "--push-allow", "127.0.0.1", "--stuck-after", "1s")
			url, status := newTargetWithStatus(t, http.StatusBadRequest)
			both := " -- " + names[0] + " " + names[1]
			g.createTopic(names[0], 1, openapi.TopicConfig{})
			g.createTopic("dead", 1, openapi.TopicConfig{})
			g.runWithURL(t, "push set --dead-letter-topic dead --max-attempts 1"+both+" "+url)
			g.runWithURL(t, "push pause"+both)
			g.runAdvised(t, g.runWithURL(t, "push update --rate 100"+both), `(push resume .*)`)
			g.runWithURL(t, "push pause"+both)
			g.awaitFindings(t, 0, "no finding needs attention")

			g.appendRecords(names[0], 0, jsonRecord("k", `{}`))
			advice := g.awaitFindings(t, 3, "attention: push-left-paused\n  The push ")
			g.runAdvised(t, advice, `(consumers update .*?)\. `)
			g.runAdvised(t, advice, `(push resume .*?)\. `)

			advice = g.awaitFindings(t, 3, "1 open dead letter")
			status.Store(http.StatusOK)
			g.runAdvised(t, advice, `(dead-letters list .*?) shows`)
			g.runAdvised(t, advice, `(push resend .*)\.`)
			g.awaitFindings(t, 0, "no finding needs attention")
		})
	}
}

func TestFindingsCommandFailsIfTheServerCouldNotLook(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"open":0,"complete":false,"summary":"it could not look","findings":[]}`)
	}))
	defer s.Close()

	var out strings.Builder
	if code := runCommand(t.Context(), []string{"findings", "--url", s.URL}, nil, &out, &out); code != 1 ||
		!strings.Contains(out.String(), "could not look") {
		t.Errorf("got exit code %d with %q, want 1 and the server's summary", code, &out)
	}
}

func TestPortForWebhooksRevealsOnlyWhetherItIsReady(t *testing.T) {
	t.Parallel()
	hooks := reserveAddress(t)
	g := newServerProcess(t, "--hooks-listen", hooks, "--drain-delay", "10m")
	defer g.kill()

	for _, path := range []string{"/findings", "/livez", "/readyz/../topics"} {
		if got := fetchText("http://" + hooks + path); !strings.HasPrefix(got, "404 ") {
			t.Errorf("GET %s = %s, want 404", path, got)
		}
	}

	awaitReadiness := func(status string) {
		t.Helper()
		awaitResponse(t, "http://"+hooks+"/readyz", status)
		if got := fetchText("http://" + hooks + "/readyz"); strings.Contains(got, "{") {
			t.Errorf("GET /readyz = %s, want no body", got)
		}
	}

	awaitReadiness("200 ")
	g.signal(os.Interrupt)
	awaitReadiness("503 ")
}

func TestPageShowsAnOutageBesideADeadLetterAndThenAPause(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1", "--stuck-after", "2s")
	url, status := newTargetWithStatus(t, http.StatusOK)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.createTopic("dead", 1, openapi.TopicConfig{})
	g.runWithURL(t, "push set --dead-letter-topic dead --max-attempts 1 --concurrency 8 -- payments -shop "+url)

	arrive := func(n int) {
		for i := range n {
			g.appendRecords("payments", 0, jsonRecord(fmt.Sprint("cus_", i), `{"type":"invoice.paid"}`))
		}
	}

	arrive(2)
	waitUntil(t, startTimeout, "two records are delivered", func() bool {
		c, err := g.client.Consumer(t.Context(), "payments", "-shop")
		return err == nil && c.Lag == 0
	})

	status.Store(http.StatusBadRequest)
	arrive(2)
	g.awaitFindings(t, 3, "2 open dead letters")
	g.runWithURL(t, "dead-letters dismiss --partition 0 --offset 2 -- payments -shop")

	p := openPage(t, g)
	p.waitForText("#sentence", "Dead letters are waiting.")

	status.Store(http.StatusBadGateway)
	arrive(50)
	p.waitForText("#sentence", "A push's target is not accepting any records.")
	p.checkAppearance("outage-and-letter")

	g.runWithURL(t, "push pause -- payments -shop")
	p.waitForText("#sentence", "Records are waiting for a paused push.")
	p.waitForText(".urgent .inline-command:has(button)", "oncelog push resume --url "+g.url+" -- payments -shop")
	p.checkAppearance("left-paused")

	// The states must come without the view's regular loads, which can be 15 seconds apart.
	eval[int](p, `{ const real = setTimeout; window.setTimeout = (f, ms) => (ms < 2000 ? real(f, ms) : 0); 0 }`)
	eval[string](p, `location.hash = "#/topics/payments?q=key%3Dcus_*"`)
	p.waitUntil(`[...document.querySelectorAll(".record-mark")].map((e) => e.textContent.replace("-shop: ", "")).join() ===
		"delivered,delivered,dismissed,dead letter" + ",waiting".repeat(50)`)
	p.checkAppearance("search-states")
}
