package web_test

import (
	"encoding/json"
	"html"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/web"
)

// TestProblemPages checks that the page of each code has its whole description, and shows exactly the response that a
// server sends.
func TestProblemPages(t *testing.T) {
	h := loadHandler(t)
	index := get(h, "/problems").Body.String()
	for _, p := range openapi.ProblemTypes() {
		if !strings.Contains(index, `<a href=".`+p.Path()+`"><code>`+p.Code+`</code></a>`) {
			t.Errorf("%s is not on the list", p.Code)
		}
		w := get(h, p.Path())
		page := w.Body.String()
		if w.Code != http.StatusOK || !strings.Contains(page, "<h1>"+html.EscapeString(p.Title)+"</h1>") {
			t.Errorf("%s: got status %d, want 200 and the problem's title: %s", p.Path(), w.Code, page)
		}

		for _, text := range []string{p.Meaning, p.Do, p.RetrySafe()} {
			for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '`' }) {
				if part = strings.TrimPrefix(part, "- "); !strings.Contains(page, escapeAsTemplate(part)) {
					t.Errorf("%s does not say %q", p.Path(), part)
				}
			}
		}
		for _, reason := range p.Reasons() {
			if !strings.Contains(page, "<p><code>"+reason.Name+"</code>: ") {
				t.Errorf("%s does not list the reason %s", p.Path(), reason.Name)
			}
		}
		if strings.Contains(page, "`") {
			t.Errorf("%s shows markup", p.Path())
		}

		got := strings.Count(page, "<li>") - strings.Count(page, `<li><a href="../problems/`)
		if want := strings.Count("\n"+p.Meaning+"\n"+p.Do, "\n- "); got != want {
			t.Errorf("%s has %d list items, want %d", p.Path(), got, want)
		}
		checkSample(t, &p, page)
	}
}

// escapeAsTemplate escapes text as html/template does.
func escapeAsTemplate(text string) string {
	return strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;",
		`"`, "&#34;", "'", "&#39;", "+", "&#43;").Replace(text)
}

func checkSample(t *testing.T, p *openapi.ProblemType, page string) {
	t.Helper()
	_, rest, _ := strings.Cut(page, "<pre>")
	response, _, _ := strings.Cut(rest, "</pre>")
	head, body, _ := strings.Cut(html.UnescapeString(response), "\n\n")
	if got, want := strings.Contains(head, "Retry-After: "), p.RetryAfter > 0; got != want {
		t.Errorf("%s: the sample has Retry-After: %t, want %t:\n%s", p.Path(), got, want, head)
	}
	if !strings.Contains(head, openapi.ProblemContentType) {
		t.Errorf("%s: the sample lacks %s:\n%s", p.Path(), openapi.ProblemContentType, head)
	}

	var got openapi.Problem
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		t.Fatalf("%s: %v in %s", p.Path(), err, body)
	}
	if d := cmp.Diff(p.Sample(), got); d != "" {
		t.Errorf("%s shows a wrong response (-want +got):\n%s", p.Path(), d)
	}
}

func TestNoSuchProblem(t *testing.T) {
	p, err := web.Load()
	if err != nil {
		t.Fatal(err)
	}

	for code, want := range map[string]bool{
		"internal": true, "none": false, "": false, "../problems": false, "internal/": false,
	} {
		if p.Has("/problems/"+code) != want {
			t.Errorf("Has for the code %q = %v, want %v", code, !want, want)
		}
	}

	for _, path := range []string{"/problems/", "/problems/none", "/problems/internal/"} {
		if w := get(p, path); w.Code != http.StatusNotFound {
			t.Errorf("%s: got status %d, want 404", path, w.Code)
		}
	}
}
