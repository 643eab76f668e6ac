package server_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/memory"
)

func TestValuesOfClaims(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.topic("t")
	e.json("POST", "/topics/t/records", "[ 1]").is(200)
	const claim, both = "/topics/t/consumers/c/claim", `"value":[ 1],"valueBase64":"WyAxXQ=="`
	e.json("POST", claim, `{"member":"m","values":"base64"}`).is(200).mentions(`Z","valueBase64":"WyAxXQ=="`)
	e.json("POST", claim, `{"member":"m","values":"both"}`).is(200).mentions(both)
	e.get(p + "/records?values=both").is(200).mentions(both)
	e.json("POST", claim, `{"member":"m","values":"hex"}`).problem(malformed)
}

func TestReadWithinAClaimsTopic(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	fill := func() {
		e.topic("t")
		for range 3 {
			e.do("POST", "/topics/t/records", "x").is(200)
		}
	}

	fill()
	cursor := as[openapi.ClaimResponse](e.json("POST", "/topics/t/consumers/c/claim", `{"member":"m","limit":1}`).is(200)).Claims[0].Cursor
	const read = "/topics/t/partitions/0/records?"
	for query, first := range map[string]int64{"cursor=": 1, "offset=0&within=": 0, "offset=2&within=": 2} {
		if got := as[openapi.RecordList](e.get(read + query + cursor).is(200)).Records[0].Offset; got != first {
			t.Errorf("%s begins at %d, want %d", query, got, first)
		}
	}

	for _, query := range []string{"within=", "offset=latest&within=", "from=earliest&within=", "offset=0&within=x"} {
		e.get(read + query + cursor).problem("malformed-request")
	}
	e.do("DELETE", "/topics/t", "").is(204)
	fill()
	e.get(read + "offset=2&within=" + cursor).problem("position-lost")
}

func (e *env) claimWithKeep(keep string) *answer {
	return e.json("POST", billing+"/claim", `{"member":"b","keep":`+keep+`}`)
}

// commitWithAfter sends the same commit by itself and in a transaction, and returns both responses.
func (e *env) commitWithAfter(generation int64, after string) []*answer {
	fields := fmt.Sprintf(`"nextOffset":1,"generation":%d,"after":%s`, generation, after)
	return []*answer{
		e.commitTo(0, fields),
		e.json("POST", "/transactions", `{"commits":[{"topic":"t","consumer":"billing","partition":0,`+fields+`}]}`),
	}
}

func TestKeepIsValidated(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.topic("t")

	list := func(length int) string { return "[" + strings.Repeat("1,", length-1) + "1]" }
	for _, c := range []struct{ keep, code, pointer string }{
		{list(1025), "invalid-argument", "/keep"},
		{"[1,0]", "malformed-request", "/keep/1"},
		{"[null]", "malformed-request", "/keep/0"},
		{"[-1]", "malformed-request", "/keep/0"},
		{`["1"]`, "malformed-request", "/keep/0"},
		{"1", "malformed-request", "/keep"},
	} {
		if got := e.claimWithKeep(c.keep).problem(c.code).Errors[0].Pointer; got != c.pointer {
			t.Errorf("pointer: got %v, want %v", got, c.pointer)
		}
	}

	e.get(billing).problem("unknown-consumer")
	for _, keep := range []string{"null", "[]", list(1024)} {
		e.claimWithKeep(keep).is(200)
	}
}

func FuzzKeep(f *testing.F) {
	for _, seed := range []string{"[1, 2]", "[]", "null", "[0]", "[[1]]", "[1.5]", "{}"} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, keep string) {
		if !json.Valid([]byte(keep)) {
			t.Skip("it is not one JSON value")
		}
		e := newEnv(t).unchecked()
		e.topic("t")
		var numbers []float64
		isList := json.Unmarshal([]byte(keep), &numbers) == nil &&
			!slices.ContainsFunc(numbers, func(n float64) bool { return n < 1 })
		if status := e.claimWithKeep(keep).status; status >= 500 || status == 200 && !isList {
			t.Errorf("status %d for %s", status, keep)
		}
	})
}

func TestAfterIsValidated(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.json("POST", e.topic("t")+"/batches", one).is(200)
	generation := e.claim(`"a"`)[0].Generation
	if got := e.commitTo(0, `"nextOffset":1,"after":0`).problem("invalid-argument").Errors[0].Pointer; got != "/after" {
		t.Errorf("pointer: got %v, want /after", got)
	}

	for after, code := range map[string]string{"-1": "malformed-request", `"0"`: "malformed-request", "0": "consumer-fenced"} {
		for _, response := range e.commitWithAfter(generation, after) {
			response.problem(code)
		}
	}

	for _, after := range []string{"null", "0"} {
		for _, response := range e.commitWithAfter(generation, after) {
			response.is(200)
		}
	}
}

func TestEngineWithoutPositionsRefusesKeepAndAfter(t *testing.T) {
	t.Parallel()
	e := newEnvOver(t, withoutDone{memory.Open(memory.Options{})})
	e.json("POST", e.topic("t")+"/batches", one).is(200)
	generation := e.claim(`"a"`)[0].Generation
	if got := as[openapi.Limits](e.get("/limits").is(200)).Capabilities; slices.Contains(got, "positions") {
		t.Errorf("the capabilities are %q", got)
	}

	e.claimWithKeep("[1]").problem("unsupported")
	e.claimWithKeep("[]").is(200)
	for _, response := range e.commitWithAfter(generation, "0") {
		response.problem("unsupported")
	}

	for _, response := range e.unchecked().commitWithAfter(generation, "null") {
		response.is(200)
	}
}
