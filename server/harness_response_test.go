package server_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// response is an HTTP response whose body has been read completely.
type response struct {
	t      testing.TB
	status int
	header http.Header
	body   []byte
}

// wantStatus stops the test unless the response has the given status.
func (a *response) wantStatus(status int) *response {
	a.t.Helper()
	if a.status != status {
		a.t.Fatalf("status = %d, want %d: %s", a.status, status, a.body)
	}
	return a
}

// wantProblem stops the test unless the response is a problem with the given code, has all the fields that every
// problem has, and agrees with the table of problem types. It returns the problem.
func (a *response) wantProblem(code string) openapi.Problem {
	a.t.Helper()
	var p openapi.Problem
	if err := json.Unmarshal(a.body, &p); err != nil {
		a.t.Fatalf("got status %d and body %q, want the problem %s", a.status, a.body, code)
	}
	if p.Code != code {
		a.t.Fatalf("problem code = %q, want %q: %s", p.Code, code, a.body)
	}

	want, ok := openapi.LookupProblemType(code)
	if !ok {
		a.t.Fatalf("code %q is not in the table of problem types", code)
	}

	wantField := func(name string, got, want any) {
		a.t.Helper()
		if got != want {
			a.t.Fatalf("%s = %v, want %v: %s", name, got, want, a.body)
		}
	}
	wantField("HTTP status", a.status, want.Status)
	wantField("status", p.Status, want.Status)
	wantField("type", p.Type, "/problems/"+code)
	wantField("title", p.Title, want.Title)
	wantField("retryable", p.Retryable, want.Retryable)
	if code != "producer-fenced" { // Its outcome depends on what happened to the batch.
		wantField("outcome", p.Outcome, want.Outcome)
	}
	wantField("requestId", p.RequestID, a.header.Get("X-Request-Id"))
	wantField("Content-Type", a.header.Get("Content-Type"), openapi.ProblemContentType)
	wantField("presence of Retry-After", a.header.Get("Retry-After") != "", want.RetryAfter > 0)
	if p.Detail == "" || p.Instance == "" || p.RequestID == "" {
		a.t.Fatalf("got %s, want a detail, an instance and a requestId", a.body)
	}

	isListed := slices.ContainsFunc(want.Reasons(), func(r openapi.ProblemReason) bool { return r.Name == p.Reason })
	if p.Reason != "" && !isListed {
		a.t.Fatalf("the page of the code does not list the reason: %s", a.body)
	}

	return p
}

// errorPointers returns the JSON pointers of the problem's errors.
func errorPointers(p openapi.Problem) []string {
	var out []string
	for _, e := range p.Errors {
		out = append(out, e.Pointer)
	}
	return out
}

// decodeBody decodes the response's body into a T. An unknown field stops the test.
func decodeBody[T any](a *response) T {
	a.t.Helper()
	var v T
	d := json.NewDecoder(bytes.NewReader(a.body))
	d.DisallowUnknownFields()
	if err := d.Decode(&v); err != nil {
		a.t.Fatalf("decoding the body as %T: %v: %s", v, err, a.body)
	}
	return v
}

// wantBodyContains fails the test unless the body contains each of the texts.
func (a *response) wantBodyContains(texts ...string) {
	a.t.Helper()
	for _, text := range texts {
		if !strings.Contains(string(a.body), text) {
			a.t.Errorf("body = %.500s, want it to contain %s", a.body, text)
		}
	}
}

// wantProblemDetail fails the test unless the response is a problem with the given code, and its detail contains
// cause.
func (a *response) wantProblemDetail(code, cause string) {
	a.t.Helper()
	if detail := a.wantProblem(code).Detail; !strings.Contains(detail, cause) {
		a.t.Errorf("detail = %q, want it to contain %q", detail, cause)
	}
}

// Problem codes that many tests expect.
const (
	malformed = "malformed-request"
	invalid   = "invalid-argument"
)
