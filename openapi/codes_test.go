package openapi_test

import (
	"encoding/json"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestProblemTypes(t *testing.T) {
	kebab := regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`)
	all := openapi.ProblemTypes()

	codes := make([]string, len(all))
	for i, p := range all {
		codes[i] = p.Code
		if !kebab.MatchString(p.Code) {
			t.Errorf("the code %q is not in kebab case", p.Code)
		}
		if p.Status < 400 || http.StatusText(p.Status) == "" {
			t.Errorf("%s has the status %d, want a known error status", p.Code, p.Status)
		}
		if slices.Contains([]string{p.Title, p.Meaning, p.Do, p.RetrySafe()}, "") {
			t.Errorf("%s lacks one of Title, Meaning, Do and RetrySafe: %+v", p.Code, p)
		}
		if !slices.Contains([]openapi.Outcome{openapi.NotApplied, openapi.Applied, openapi.Unknown}, p.Outcome) {
			t.Errorf("%s has the outcome %q, want one of the three defined ones", p.Code, p.Outcome)
		}
		if want := "/problems/" + p.Code; p.Path() != want {
			t.Errorf("got the path %q, want %q", p.Path(), want)
		}

		// Retry-After only makes sense if a retry can succeed.
		if p.RetryAfter > 0 && !p.Retryable {
			t.Errorf("%s has a RetryAfter, but is not retryable", p.Code)
		}
		if got, ok := openapi.LookupProblemType(p.Code); !ok || !reflect.DeepEqual(got, p) {
			t.Errorf("LookupProblemType(%q) = %+v, %t; want %+v", p.Code, got, ok, p)
		}
	}

	if !slices.IsSorted(codes) || len(slices.Compact(slices.Clone(codes))) != len(codes) {
		t.Errorf("got the codes %v, want them sorted and unique", codes)
	}
	if len(all) != 51 {
		t.Errorf("got %d codes, want the 51 of the contract's closed list", len(all))
	}

	if _, ok := openapi.LookupProblemType("no-such-code"); ok {
		t.Error("LookupProblemType found a code that does not exist")
	}
}

// The sample of each problem type must match the type.
func TestSamplesMatchTheirTypes(t *testing.T) {
	for _, p := range openapi.ProblemTypes() {
		s := p.Sample()
		hasIdentity := s.Type == p.Path() && s.Title == p.Title && s.Code == p.Code
		hasBehavior := s.Status == p.Status && s.Retryable == p.Retryable && s.Outcome == p.Outcome
		if !hasIdentity || !hasBehavior {
			t.Errorf("%s has the sample %+v, want one that matches %+v", p.Code, s, p)
		}
		if s.Detail == "" || s.RequestID == "" || !strings.HasPrefix(s.Instance, "/") {
			t.Errorf("%s has no detail, instance or request id: %+v", p.Code, s)
		}
	}
}

// The texts of each problem type must have valid markup, and mention every extension field of its example.
func TestTextsAreWellFormedAndComplete(t *testing.T) {
	for _, p := range openapi.ProblemTypes() {
		text := p.Meaning + "\n" + p.Do + "\n" + p.RetrySafe()
		for line := range strings.SplitSeq(text, "\n") {
			if strings.Count(line, "`")%2 != 0 || strings.TrimSpace(line) != line || line == "" {
				t.Errorf("%s has the line %q, want text with paired backticks and no outer spaces", p.Code, line)
			}
		}

		body, err := json.Marshal(p.Example)
		if err != nil {
			t.Fatal(err)
		}

		var fields map[string]any
		if err := json.Unmarshal(body, &fields); err != nil {
			t.Fatal(err)
		}

		for _, known := range []string{
			"type", "title", "status", "detail", "instance", "code", "retryable", "outcome", "requestId",
		} {
			delete(fields, known)
		}

		for name := range fields {
			if !strings.Contains(text, name) {
				t.Errorf("%s says nothing of its field %s", p.Code, name)
			}
		}
	}
}
