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

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// behindProxy starts nginx or Caddy with the settings in docs/proxy.md, and returns the URL of g behind it.
func behindProxy(t *testing.T, g *serverProcess, name string) string {
	t.Helper()
	return runProxyRecipe(t, name, 0, "127.0.0.1:8080", strings.TrimPrefix(g.url, "http://")) + "/log"
}

// pairBehind runs a proxy's recipe for a writer and a standby. Only the first server is started, and it has the
// source "events". To tolerate a slow machine, takeovers after silence are off, and Caddy holds requests for longer.
func pairBehind(t *testing.T, name string) (first, second *serverProcess, proxy string) {
	t.Helper()
	needProxy(t, name)
	flags := newStoreInMockS3(t).withServeFlags("--secret-key-file", writeTempFile(t, strings.Repeat("k", 32)), "--take-over-after", "1h")
	first, second = newServerProcess(t, flags...), newUnstartedServer(t, flags...)
	first.createTopic("events", 1, openapi.TopicConfig{})
	first.oncelog("source", "set", "events", "--preset", "github", "--secret-file", writeTempFile(t, "secret"))
	proxy = runProxyRecipe(t, name, 1, "10.0.0.1:8080", first.listen, "10.0.0.2:8080", second.listen,
		"lb_try_duration 30s", "lb_try_duration 2m")
	return first, second, proxy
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
		testenv.Lacks(t, name, err)
	}
	if name == "nginx" {
		testenv.NeedVersion(t, "nginx 1.19.5 or newer", program, "-e", "stderr", "-v")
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

// needProxy skips a test of Caddy unless there is one of the version that docs/proxy.md asks for. .ci/caddy installs it.
func needProxy(t *testing.T, name string) {
	t.Helper()
	if name != "caddy" {
		return
	}

	version := func(text string) []int {
		v := make([]int, 3)
		_, _ = fmt.Sscanf(strings.TrimPrefix(text, "v"), "%d.%d.%d", &v[0], &v[1], &v[2]) // zeros are too old
		return v
	}

	needed := regexp.MustCompile(`Caddy ([\d.]+) or newer`).FindStringSubmatch(testkit.Pages(t)["proxy"])[1]
	found, err := exec.Command(name, "version").Output()
	if err == nil && slices.Compare(version(string(found)), version(needed)) < 0 {
		err = fmt.Errorf("caddy version says %q", found)
	}
	if err != nil {
		testenv.Lacks(t, "Caddy "+needed+" or newer", err)
	}
}
