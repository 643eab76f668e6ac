package status

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// projectFile returns a file by its path from the top of the repository.
func projectFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", "..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// submatches returns what the first group of a pattern matches in text, sorted and without repeats.
func submatches(pattern, text string) []string {
	var all []string
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func codesWith(has func(findingCodeInfo) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(findingCodes)), func(code string) bool { return !has(findingCodes[code]) })
}

func isProblemCode(code string) bool {
	return slices.ContainsFunc(openapi.ProblemTypes(), func(p openapi.ProblemType) bool { return p.Code == code })
}

func wantCodes(t *testing.T, where string, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s has the codes\n%v, but the table in codes.go wants\n%v", where, got, want)
	}
}

func TestEveryCodeIsInTheTable(t *testing.T) {
	t.Parallel()
	constants := submatches(`\tCode\w+ += "(.*)"`, projectFile(t, "server/internal/status/codes.go"))
	wantCodes(t, "the list of constants", constants, slices.Sorted(maps.Keys(findingCodes)))
	for code := range findingCodes {
		if isProblemCode(code) {
			t.Errorf("%s is a problem code too", code)
		}
	}
}

func TestAlertsAskForTheCodesOfTheTable(t *testing.T) {
	t.Parallel()
	asked := submatches(`oncelog_findings_open\{code="([^"]*)"`, projectFile(t, "docs/deploy/alerts.yaml"))
	wantCodes(t, "alerts.yaml", asked, codesWith(func(u findingCodeInfo) bool { return u.alert }))
	wantCodes(t, "the metric of an idle server", slices.Sorted(maps.Keys(new(Monitor).countOpenFindingsByCode())), asked)
}

func TestPageNamesTheCodesOfTheTable(t *testing.T) {
	t.Parallel()
	overview := projectFile(t, "web/static/status/overview.js")
	keys := func(object string) []string {
		_, rest, _ := strings.Cut(overview, "export const "+object+" = {")
		members, _, _ := strings.Cut(rest, "};")
		return slices.DeleteFunc(submatches(`([a-z-]+)"?: "`, members), func(code string) bool {
			return isProblemCode(code) || code == "duplicate" || code == "held" // the page makes up these two itself
		})
	}
	wantCodes(t, "words in overview.js", keys("words"), codesWith(func(u findingCodeInfo) bool { return u.tag }))
	wantCodes(t, "headlines in overview.js", keys("headlines"), codesWith(func(u findingCodeInfo) bool { return u.headline }))
}

// A comparison with a mistyped code is never true, and nothing else would notice.
func TestPageComparesOnlyWithCodesThatExist(t *testing.T) {
	t.Parallel()
	scripts, _ := filepath.Glob("../../../web/static/status/*.js")
	compared := 0
	for _, script := range scripts {
		source := projectFile(t, "web/static/status/"+filepath.Base(script))
		for _, code := range submatches(`(?:\bcode [!=]== |\bfound\()"([a-z-]+)"`, source) {
			compared++
			if _, known := findingCodes[code]; !known && !isProblemCode(code) {
				t.Errorf("%s compares with %q, which is the code of neither a finding nor a problem",
					filepath.Base(script), code)
			}
		}
	}
	if compared < 5 {
		t.Errorf("only %d comparisons found: the pattern no longer fits the page", compared)
	}
}

func TestAPIDescribesEveryCode(t *testing.T) {
	t.Parallel()
	_, rest, _ := strings.Cut(projectFile(t, "openapi/service.go"), "type Finding struct")
	comment, _, _ := strings.Cut(rest, "\tCode string")
	for code := range findingCodes {
		if !strings.Contains(comment, code) {
			t.Errorf("the comment of openapi.Finding.Code lacks %s", code)
		}
	}
}
