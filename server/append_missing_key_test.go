package server_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// without expects the number of records that had no idempotency key.
func (a *answer) without(want int64) *answer {
	a.t.Helper()
	if got := as[openapi.AppendRecordResponse](a.is(200)).WithoutKey; got == nil || *got != want {
		a.t.Errorf("%s; want %d without a key", a.body, want)
	}
	return a
}

func TestMissingKeyStoresStrayLines(t *testing.T) {
	t.Parallel()
	lines := []string{
		`{"id":1}`, `Traceback:`, `  again`, `  again`, `{}`, `{}`, `{"id":null}`, `{"id":1.5}`, `{"id":2} and more`,
		"caf\xe9", `{"id":2}`,
	}
	body := strings.Join(lines, "\r\n")
	for _, path := range []string{eachID + "&missingKey=store", "/hooks/t"} {
		e := newEnv(t, withWebhooks).unchecked()
		p := e.topic("t")
		e.tokenSource(`"idempotencyKeyFrom":"each:/id","missingKey":"store"`)
		e.do("POST", path, body, linesType, hookToken).without(9).counts(t, 11, 0, 0)
		e.do("POST", path, body, linesType, hookToken).without(9).counts(t, 0, 11, -1)
		e.json("POST", path, `[{"id":1},{}]`, hookToken).without(1).counts(t, 1, 1, 11) // regrouped
		e.json("POST", path, `{"id":3}`, hookToken).without(0).counts(t, 1, 0, 12)
		e.json("POST", path, `[]`, hookToken).without(0).counts(t, 0, 0, -1)
		e.json("POST", path, "{\"id\":4}\nTraceback:", hookToken).problem("malformed-request")
		if got := e.storedValues(p); !slices.Equal(got, append(slices.Clone(lines), `{}`, `{"id":3}`)) {
			t.Errorf("%s has stored %q", path, got)
		}
		e.get(p+"/records").mentions(`"valueText":"  again"`, `"valueBase64":"Y2Fm6Q=="`)
	}
}

func TestMissingKeyOfAWholeRequest(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/topics/t/records?idempotencyKeyFrom=body:/id&missingKey=store", "/hooks/t"} {
		e := newEnv(t, withWebhooks)
		p := e.topic("t")
		e.tokenSource(`"idempotencyKeyFrom":"body:/id","missingKey":"store"`)
		for _, body := range []string{`{"n":1}`, `{"n":2}`, `{"n":1}`} {
			e.json("POST", path, body, hookToken).without(1)
		}
		e.json("POST", path, `{"id":1}`, hookToken).without(0)
		e.holdsBytes(p, `{"n":1}`, `{"n":2}`, `{"id":1}`)
	}
}

// TestSubstituteKeysKeepSendersApart: two shops send the same line without an id, and neither is the other's retry.
func TestSubstituteKeysKeepSendersApart(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.topic("t")
	const path = eachID + "&idempotencyKeyFrom=header:X-Shop&missingKey=store"
	e.json("POST", path, `{}`, "X-Shop: a").counts(t, 1, 0, 0)
	e.json("POST", path, `{}`, "X-Shop: b").counts(t, 1, 0, 1)
	e.json("POST", path, `{}`, "X-Shop: a").counts(t, 0, 1, -1)
}

func TestRefusalsNameTheWayOut(t *testing.T) {
	t.Parallel()
	e := newEnv(t, withWebhooks).unchecked()
	e.topic("t")
	e.tokenSource(`"idempotencyKeyFrom":"each:/id"`)

	for _, c := range []struct{ path, mediaType, body, detail string }{
		{eachID, linesType, "{}", "add missingKey=store"},
		{eachID + "&missingKey=refuse", linesType, "Traceback:", "add missingKey=store"},
		{"/topics/t/records?idempotencyKeyFrom=body:/id", saysJSON, "{}", "add missingKey=store"},
		{"/hooks/t", saysJSON, "[{}]", "--missing-key store"},
		{eachID, saysJSON, "{\"id\":1}\nTraceback:", "line 2: is not valid JSON"},
		{eachID, "Content-Type: application/x-protobuf", "\n{\n\x02\x08\x01", "use digest instead"},
		{eachID + "&missingKey=keep", saysJSON, "{}", "must be refuse or store"},
		{"/topics/t/records?missingKey=store", saysJSON, "{}", "needs idempotencyKeyFrom"},
	} {
		if got := e.do("POST", c.path, c.body, c.mediaType, hookToken).problem("malformed-request"); !strings.Contains(got.Detail, c.detail) {
			t.Errorf("%s, %q: %q, want %q", c.path, c.body, got.Detail, c.detail)
		}
	}
	e.json("PUT", "/topics/t/source", `{"preset":"stripe","secrets":["s"],"missingKey":"keep"}`).problem("invalid-argument")
}

func TestLinesLabelledAsJSON(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	p := e.topic("t")
	e.json("POST", eachID, "\xef\xbb\xbf\n{\"id\":1}\r\n\r\n{\"id\":2}\r\n").counts(t, 2, 0, 0)
	e.json("POST", eachID, "{\n\"id\":3}\n\n").counts(t, 1, 0, 2)
	e.json("POST", eachID, "{\n\"id\":4}\n{\"id\":5}").problem("malformed-request")
	e.holdsBytes(p, `{"id":1}`, `{"id":2}`, "{\n\"id\":3}\n\n")
}
