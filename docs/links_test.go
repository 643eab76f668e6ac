package docs_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The files and headings that the manual's pages link to must exist.
func TestLinksInDocsResolve(t *testing.T) {
	link := regexp.MustCompile(`(?:\]\(|src=")([^)":#]*)(?:#([^)]+))?[)"]`)
	for _, page := range manualPages(t) {
		for _, m := range link.FindAllStringSubmatch(read(t, page), -1) {
			target := page
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(page), m[1])
			}

			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s has a broken link: %v", page, err)
			} else if m[2] != "" && !anchorsOf(t, target)[m[2]] {
				t.Errorf("%s: %s has no heading #%s", page, target, m[2])
			}
		}
	}
}

// manualPages returns the paths of the project's README, the pages in docs, and the clients' READMEs.
func manualPages(t *testing.T) []string {
	t.Helper()
	patterns := []string{
		"../README.md", "*.md", "internals/*.md", "../openapi/clients/README.md", "../openapi/clients/*/README.md",
	}

	var pages []string
	for _, pattern := range patterns {
		matches, err := filepath.Glob(pattern)
		if err != nil || len(matches) == 0 {
			t.Fatalf("%s matches no page (error: %v), want at least one", pattern, err)
		}
		pages = append(pages, matches...)
	}
	return pages
}

// anchorsOf returns the anchors of a page's headings, as GitHub names them.
func anchorsOf(t *testing.T, file string) map[string]bool {
	t.Helper()
	heading := regexp.MustCompile(`(?m)^#+ (.*)`)
	anchors := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(read(t, file), -1) {
		anchors[anchorOf(m[1])] = true
	}
	return anchors
}

var punctuation = regexp.MustCompile(`[^\w -]`)

func anchorOf(heading string) string {
	words := punctuation.ReplaceAllString(strings.ToLower(heading), "")
	return strings.ReplaceAll(words, " ", "-")
}
