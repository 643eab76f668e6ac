package endtoend

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// behindProxy starts nginx or Caddy with the settings in docs/proxy.md, and returns the URL of g behind it.
func behindProxy(t *testing.T, g *serverProcess, name string) string {
	t.Helper()
	return runProxyRecipe(t, name, 0, "127.0.0.1:8080", strings.TrimPrefix(g.url, "http://")) + "/log"
}

// runProxyRecipe runs one of a proxy's recipes in docs/proxy.md, and returns its URL. upstreams are pairs of an address in
// the recipe and the real one.
func runProxyRecipe(t *testing.T, name string, recipe int, upstreams ...string) string {
	t.Helper()
	return runProxyRecipeOfPage(t, "proxy", name, recipe, upstreams...)
}

// runProxyRecipeOfPage is runProxyRecipe for any page of the manual.
func runProxyRecipeOfPage(t *testing.T, pageName, name string, recipe int, upstreams ...string) string {
	t.Helper()
	program, err := exec.LookPath(name)
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/" + name)
	}
	if err != nil {
		if name == "nginx" && os.Getenv("ONCELOG_REQUIRE_BROWSER") != "" {
			t.Fatal(err)
		}
		t.Skip(err)
	}

	page, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", pageName+".md"))
	if err != nil {
		t.Fatal(err)
	}

	dir, address := t.TempDir(), reserveAddress(t)
	file := filepath.Join(dir, "config")
	replacements := slices.Concat(upstreams, []string{
		"listen 80", "listen " + address,
		"example.com {", fmt.Sprintf("http://%s {\nbind %s", address, strings.Split(address, ":")[0]),
	})

	recipes := regexp.MustCompile("(?s)```"+name+"\n(.*?)```").FindAllSubmatch(page, -1)
	settings := strings.NewReplacer(replacements...).Replace(string(recipes[recipe][1]))
	args := []string{"run", "--adapter", "caddyfile", "--config", file}
	if name == "nginx" {
		args = []string{"-p", dir, "-e", "stderr", "-c", file}
		for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			settings += kind + "_temp_path " + kind + ";\n"
		}
		settings = "daemon off; master_process off; pid pid; events {}\nhttp {\naccess_log off;\n" + settings + "}\n"
	} else {
		settings = "{\nadmin off\n}\n" + settings
	}

	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	proxy := exec.CommandContext(t.Context(), program, args...)
	proxy.Env, proxy.Stderr = []string{"HOME=" + dir}, t.Output()
	if err := proxy.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = proxy.Wait() }) // the end of the context kills it

	waitUntil(t, time.Minute, name+" listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return "http://" + address
}

// The pages work behind a proxy that serves them below a path prefix. The harness fails the test if the browser
// requests anything outside of the prefix.
func TestPagesBelowAPrefix(t *testing.T) {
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
