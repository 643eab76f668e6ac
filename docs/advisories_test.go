package docs_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// advisoryCauses has, for each part of advisories.md, the label of its entries in the list by release.
var advisoryCauses = map[string]string{
	"Faults that lost, repeated or exposed data": "Fault",
	"Other faults":           "Other fault",
	"Mistakes in the manual": "Manual",
	"Mistakes in usage":      "Usage",
}

// advisoryFields matches the start of an entry. Its group is the text that names the releases with the fix or warning.
var advisoryFields = regexp.MustCompile(`(?s)^- \*\*Releases:\*\* [^\n]+ ` +
	`\*\*(?:Fixed in|Warning since):\*\* (\d+\.\d+[^\n]*)\n` +
	`- \*\*You are affected if\*\* .+\n` +
	`- \*\*Check and repair:\*\* `)

// Somebody who upgrades reads only the list by release, and would miss an entry that it lacks.
func TestAdvisoriesAreListedByRelease(t *testing.T) {
	want := advisoriesByRelease(t)
	listed := sectionsOf(sectionsOf(read(t, "advisories.md"), "##")["By release"], "###")

	for release, lines := range want {
		for _, line := range lines {
			if !strings.Contains(listed[release], line) {
				t.Errorf("advisories.md: the list for %s lacks the line\n%s", release, line)
			}
		}
	}

	for release, list := range listed {
		for line := range strings.SplitSeq(list, "\n") {
			if !slices.Contains(want[release], line) {
				t.Errorf("advisories.md: the list for %s has %q, but no such entry names that release", release, line)
			}
		}
	}
}

func TestChangelogLinksEachReleaseToItsAdvisories(t *testing.T) {
	advisories := advisoriesByRelease(t)
	link := regexp.MustCompile(`advisories\.md[^)]*`)

	for release, text := range sectionsOf(read(t, "CHANGELOG.md"), "##") {
		var want []string
		if len(advisories[release]) > 0 {
			want = []string{"advisories.md#" + anchorOf(release)}
		}
		if got := link.FindAllString(text, -1); !slices.Equal(got, want) {
			t.Errorf("CHANGELOG.md: %s links to %q, want %q", release, got, want)
		}
	}
}

func TestChangelogHasOnlyItsThreeHeadings(t *testing.T) {
	allowed := []string{"When you upgrade", "Added", "Fixed"}
	for release, text := range sectionsOf(read(t, "CHANGELOG.md"), "##") {
		for heading := range sectionsOf(text, "###") {
			if !slices.Contains(allowed, heading) {
				t.Errorf("CHANGELOG.md: %s has the heading %q, want one of %q", release, heading, allowed)
			}
		}
	}
}

// advisoriesByRelease returns the lines that the list by release needs for the entries of advisories.md. It fails the
// test if an entry lacks a field.
func advisoriesByRelease(t *testing.T) map[string][]string {
	t.Helper()
	releaseNumber := regexp.MustCompile(`\d+\.\d+`)
	lines := map[string][]string{}

	for part, text := range sectionsOf(read(t, "advisories.md"), "##") {
		for title, entry := range sectionsOf(text, "####") {
			fields := advisoryFields.FindStringSubmatch(entry)
			if fields == nil {
				t.Errorf("advisories.md: the entry %q lacks a field, want it to match %s", title, advisoryFields)
				continue
			}

			line := fmt.Sprintf("- %s: [%s](#%s)", advisoryCauses[part], title, anchorOf(title))
			for _, release := range releaseNumber.FindAllString(fields[1], -1) {
				lines[release] = append(lines[release], line)
			}
		}
	}

	if len(lines) == 0 {
		t.Fatal("advisories.md has no entries, want at least one")
	}
	return lines
}

// sectionsOf splits Markdown at the headings of one level, such as "##", and returns the text under each heading.
func sectionsOf(markdown, level string) map[string]string {
	sections := map[string]string{}
	for _, section := range strings.Split("\n"+markdown, "\n"+level+" ")[1:] {
		heading, text, _ := strings.Cut(section, "\n")
		sections[heading] = strings.TrimSpace(text)
	}
	return sections
}
