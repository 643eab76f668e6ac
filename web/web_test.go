package web_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/web"
)

func TestPages(t *testing.T) {
	h := loadHandler(t)
	for path, status := range map[string]int{
		"/": 200, "/docs": 200, "/static/index.html": 404, "/static/": 404, "/static/none.js": 404, "/x": 404,
	} {
		w := get(h, path)
		if w.Code != status {
			t.Errorf("%s: got status %d, want %d", path, w.Code, status)
		}
		if status != http.StatusOK {
			continue
		}

		for _, link := range []string{"/openapi.json", "/problems"} {
			if !strings.Contains(w.Body.String(), `href=".`+link+`"`) {
				t.Errorf("%s does not link %s", path, link)
			}
		}
		if strings.Contains(w.Body.String(), "//") {
			t.Errorf("%s contains //, want no reference to another host", path)
		}

		header := w.Header()
		if header.Get("Content-Security-Policy") == "" || header.Get("X-Content-Type-Options") != "nosniff" ||
			!strings.HasPrefix(header.Get("Content-Type"), "text/html") {
			t.Errorf("%s has the headers %v, want a content security policy, nosniff and text/html", path, header)
		}
	}
}

func TestOnlyTheDemoSaysThatItIsSimulated(t *testing.T) {
	demo, err := web.LoadDemo()
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(get(demo, "/").Body.String(), "simulated") {
		t.Error("the demo's page does not say that its traffic is simulated")
	}
	if strings.Contains(get(loadHandler(t), "/").Body.String(), "simulated") {
		t.Error("a real server's page says that its traffic is simulated")
	}
}

// The content security policies allow nothing from other origins, and no inline scripts or styles.
func TestPolicies(t *testing.T) {
	for _, path := range []string{"/", "/docs", "/problems", "/problems/internal"} {
		checkPolicy(t, get(loadHandler(t), path).Header().Get("Content-Security-Policy"))
	}
}

func checkPolicy(t *testing.T, policy string) {
	t.Helper()
	for _, part := range []string{
		"default-src 'none'", "script-src 'self'", "style-src 'self'", "connect-src 'self'", "frame-ancestors 'none'",
	} {
		if !strings.Contains(policy, part) {
			t.Errorf("the policy lacks %s: %s", part, policy)
		}
	}
	for _, unsafeSource := range []string{"unsafe", "http:", "https:", "*"} {
		if strings.Contains(policy, unsafeSource) {
			t.Errorf("the policy has %s: %s", unsafeSource, policy)
		}
	}
}

// Every file that a page refers to exists, with a content type that a browser accepts.
func TestFilesOfPages(t *testing.T) {
	h := loadHandler(t)
	names := regexp.MustCompile(`(?:src|href)="\.\.?(/static/[^"]+)"`)
	found := 0
	for _, page := range []string{"/", "/docs", "/problems", "/problems/internal"} {
		for _, m := range names.FindAllStringSubmatch(get(h, page).Body.String(), -1) {
			found++
			w := get(h, m[1])
			if w.Code != http.StatusOK || w.Header().Get("Content-Type") == "" ||
				w.Header().Get("X-Content-Type-Options") != "nosniff" {
				t.Errorf("%s: %s got status %d and the headers %v, want 200, a content type and nosniff",
					page, m[1], w.Code, w.Header())
			}
		}
	}
	if found == 0 {
		t.Error("the pages name no file")
	}
}

func TestFilesAreRevalidatedByETag(t *testing.T) {
	h := loadHandler(t)
	first := get(h, "/static/base.css")
	tag := first.Header().Get("Etag")
	if first.Header().Get("Cache-Control") != "no-cache" || tag == "" {
		t.Fatalf("got the headers %v, want no-cache and an ETag", first.Header())
	}

	for header, status := range map[string]int{
		tag: 304, "W/" + tag: 304, `"x", ` + tag: 304, `"x"`: 200, strings.Trim(tag, `"`): 200,
	} {
		w := get(h, "/static/base.css", "If-None-Match: "+header)
		if w.Code != status || (status == 304) != (w.Body.Len() == 0) {
			t.Errorf("If-None-Match %s: got status %d with %d bytes, want %d and a body only with 200",
				header, w.Code, w.Body.Len(), status)
		}
	}
}

func TestFilesAreCompressed(t *testing.T) {
	h := loadHandler(t)
	plain := get(h, "/static/base.css")
	for accept, coding := range map[string]string{
		"gzip": "gzip", "br, gzip;q=0.5": "gzip", "GZIP": "gzip", "gzip;q=0": "", "gzip; q=0.0": "", "br": "", "": "",
		"x-gzip": "",
	} {
		w := get(h, "/static/base.css", "Accept-Encoding: "+accept)
		if got := w.Header().Get("Content-Encoding"); got != coding || w.Header().Get("Vary") != "Accept-Encoding" {
			t.Errorf("Accept-Encoding %q: got the encoding %q and headers %v, want %q and Vary: Accept-Encoding",
				accept, got, w.Header(), coding)
			continue
		}
		if coding == "" {
			continue
		}

		z, err := gzip.NewReader(w.Body)
		if err != nil {
			t.Fatal(err)
		}
		if b, err := io.ReadAll(z); err != nil || string(b) != plain.Body.String() {
			t.Errorf("the decompressed file differs from the plain one (read error: %v)", err)
		}
		if w.Header().Get("Etag") == plain.Header().Get("Etag") {
			t.Error("the compressed and the plain file have the same ETag")
		}
	}

	font := get(h, "/static/geist-latin-wght-normal.woff2", "Accept-Encoding: gzip")
	if font.Header().Get("Content-Encoding") != "" {
		t.Error("a font is compressed twice")
	}
}
