package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/oncelog/oncelog/openapi"
)

// renderProblemPages renders one documentation page for each of the API's problem (error) codes, and an index
// page that lists them all.
func renderProblemPages(render func(path, name string, data any) error) error {
	index := problemIndexPage{}
	for i, g := range openapi.ProblemGroups() {
		part := problemGroup{ID: "group-" + strconv.Itoa(i+1), Name: g.Name}
		for j := range g.Types {
			part.Types = append(part.Types, &g.Types[j])
		}

		for _, p := range part.Types {
			page, err := newProblemPage(p, part)
			if err != nil {
				return err
			}
			if err := render(p.Path(), "problem", page); err != nil {
				return err
			}
			index.Count++
		}
		index.Groups = append(index.Groups, part)
	}
	return render("/problems", "index", index)
}

// problemIndexPage is the template data for the page that lists all problem (error) codes.
type problemIndexPage struct {
	Count  int
	Groups []problemGroup
}

type problemGroup struct {
	ID, Name string
	Types    []*openapi.ProblemType
}

// problemPage is the template data for the page that documents one problem (error) code.
type problemPage struct {
	Code, Title            string
	Status                 int
	Retryable              bool
	Outcome                openapi.Outcome
	Meaning, Do, RetrySafe []paragraph
	Reasons                []problemReason
	Sample                 string
	Group                  string
	Others                 []*openapi.ProblemType
}

type problemReason struct {
	Name    string
	Meaning []textOrInlineCode
}

func newProblemPage(p *openapi.ProblemType, group problemGroup) (*problemPage, error) {
	sample, err := formatSampleResponse(p)
	if err != nil {
		return nil, err
	}

	page := &problemPage{
		Code:      p.Code,
		Title:     p.Title,
		Status:    p.Status,
		Retryable: p.Retryable,
		Outcome:   p.Outcome,
		Meaning:   parseParagraphs(p.Meaning),
		Do:        parseParagraphs(p.Do),
		RetrySafe: parseParagraphs(p.RetrySafe()),
		Sample:    sample,
		Group:     group.Name,
	}
	for _, r := range p.Reasons() {
		page.Reasons = append(page.Reasons, problemReason{r.Name, splitCodeSpans(r.Meaning)})
	}
	for _, o := range group.Types {
		if o != p {
			page.Others = append(page.Others, o)
		}
	}
	return page, nil
}

// formatSampleResponse formats an example HTTP error response for a problem type, as curl -i would print it.
func formatSampleResponse(p *openapi.ProblemType) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b,
		"HTTP/1.1 %d %s\nContent-Type: %s\n", p.Status, http.StatusText(p.Status), openapi.ProblemContentType)
	if p.RetryAfter > 0 {
		fmt.Fprintf(&b, "Retry-After: %d\n", p.RetryAfter)
	}
	b.WriteByte('\n')

	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err := e.Encode(p.Sample())
	return strings.TrimSuffix(b.String(), "\n"), err
}

// paragraph is a block in the description of an error code: either one line of text (Line) or a bulleted list
// (Items).
type paragraph struct {
	Line  []textOrInlineCode
	Items [][]textOrInlineCode
}

// textOrInlineCode is a part of a line that is rendered either as plain text or as inline code.
type textOrInlineCode struct {
	Text string
	Code bool
}

// parseParagraphs parses the minimal Markdown in the descriptions of an [openapi.ProblemType]. Each line is a
// paragraph, lines that begin with "- " form a list, and backquotes mark inline code.
func parseParagraphs(text string) []paragraph {
	var all []paragraph
	for line := range strings.SplitSeq(text, "\n") {
		item, listed := strings.CutPrefix(line, "- ")
		switch n := len(all) - 1; {
		case !listed:
			all = append(all, paragraph{Line: splitCodeSpans(line)})
		case n >= 0 && all[n].Items != nil:
			all[n].Items = append(all[n].Items, splitCodeSpans(item))
		default:
			all = append(all, paragraph{Items: [][]textOrInlineCode{splitCodeSpans(item)}})
		}
	}
	return all
}

// splitCodeSpans splits a line at its backquotes into spans of plain text and inline code.
func splitCodeSpans(line string) []textOrInlineCode {
	var all []textOrInlineCode
	for i, text := range strings.Split(line, "`") {
		if text != "" {
			all = append(all, textOrInlineCode{Text: text, Code: i%2 == 1})
		}
	}
	return all
}
