package server_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

func TestValuesOfClaims(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", "/topics/t/records", "[ 1]").wantStatus(200)

	const claim, both = "/topics/t/consumers/c/claim", `"value":[ 1],"valueBase64":"WyAxXQ=="`
	e.doJSON("POST", claim, `{"member":"m","values":"base64"}`).wantStatus(200).
		wantBodyContains(`Z","valueBase64":"WyAxXQ=="`)
	e.doJSON("POST", claim, `{"member":"m","values":"both"}`).wantStatus(200).wantBodyContains(both)
	e.get(p + "/records?values=both").wantStatus(200).wantBodyContains(both)
	e.doJSON("POST", claim, `{"member":"m","values":"hex"}`).wantProblem(malformed)
}

// A read that passes a claim's cursor as "within" fails if the topic was recreated.
func TestReadWithinAClaimsTopic(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	fill := func() {
		e.createTopic("t")
		for range 3 {
			e.do("POST", "/topics/t/records", "x").wantStatus(200)
		}
	}

	fill()
	cursor := decodeBody[openapi.ClaimResponse](e.doJSON("POST", "/topics/t/consumers/c/claim",
		`{"member":"m","limit":1}`).wantStatus(200)).Claims[0].Cursor

	const read = "/topics/t/partitions/0/records?"
	for query, first := range map[string]int64{"cursor=": 1, "offset=0&within=": 0, "offset=2&within=": 2} {
		got := decodeBody[openapi.RecordList](e.get(read + query + cursor).wantStatus(200)).Records[0].Offset
		if got != first {
			t.Errorf("%s begins at %d, want %d", query, got, first)
		}
	}

	for _, query := range []string{"within=", "offset=latest&within=", "from=earliest&within=", "offset=0&within=x"} {
		e.get(read + query + cursor).wantProblem("malformed-request")
	}

	e.do("DELETE", "/topics/t", "").wantStatus(204)
	fill()
	e.get(read + "offset=2&within=" + cursor).wantProblem("position-lost")
}

func (e *env) claimWithKeep(keep string) *response {
	return e.doJSON("POST", billingPath+"/claim", `{"member":"b","keep":`+keep+`}`)
}

// commitWithAfter sends the same commit by itself and in a transaction, and returns both responses.
func (e *env) commitWithAfter(generation int64, after string) []*response {
	fields := fmt.Sprintf(`"nextOffset":1,"generation":%d,"after":%s`, generation, after)
	return []*response{
		e.commitTo(0, fields),
		e.doJSON("POST", "/transactions", `{"commits":[{"topic":"t","consumer":"billing","partition":0,`+fields+`}]}`),
	}
}

func TestKeepIsValidated(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.createTopic("t")

	list := func(length int) string { return "[" + strings.Repeat("1,", length-1) + "1]" }
	for _, c := range []struct{ keep, code, pointer string }{
		{list(1025), "invalid-argument", "/keep"},
		{"[1,0]", "malformed-request", "/keep/1"},
		{"[null]", "malformed-request", "/keep/0"},
		{"[-1]", "malformed-request", "/keep/0"},
		{`["1"]`, "malformed-request", "/keep/0"},
		{"1", "malformed-request", "/keep"},
	} {
		if got := e.claimWithKeep(c.keep).wantProblem(c.code).Errors[0].Pointer; got != c.pointer {
			t.Errorf("pointer: got %v, want %v", got, c.pointer)
		}
	}

	e.get(billingPath).wantProblem("unknown-consumer")
	for _, keep := range []string{"null", "[]", list(1024)} {
		e.claimWithKeep(keep).wantStatus(200)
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
		e.createTopic("t")

		var numbers []float64
		isList := json.Unmarshal([]byte(keep), &numbers) == nil &&
			!slices.ContainsFunc(numbers, func(n float64) bool { return n < 1 })
		if status := e.claimWithKeep(keep).status; status >= 500 || status == 200 && !isList {
			t.Errorf("keep %s: status = %d, want no 5xx, and 200 only for a list of positive numbers", keep, status)
		}
	})
}

func TestAfterIsValidated(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.doJSON("POST", e.createTopic("t")+"/batches", oneRecordBatch).wantStatus(200)
	generation := e.claim(`"a"`)[0].Generation

	if got := e.commitTo(0, `"nextOffset":1,"after":0`).wantProblem("invalid-argument").Errors[0].Pointer; got != "/after" {
		t.Errorf("pointer: got %v, want /after", got)
	}

	for after, code := range map[string]string{"-1": "malformed-request", `"0"`: "malformed-request", "0": "consumer-fenced"} {
		for _, response := range e.commitWithAfter(generation, after) {
			response.wantProblem(code)
		}
	}

	for _, after := range []string{"null", "0"} {
		for _, response := range e.commitWithAfter(generation, after) {
			response.wantStatus(200)
		}
	}
}

func TestEngineWithoutPositionsRefusesKeepAndAfter(t *testing.T) {
	t.Parallel()
	e := newEnvWithStore(t, storetest.Without(memory.Open(memory.Options{}), "positions"))
	e.doJSON("POST", e.createTopic("t")+"/batches", oneRecordBatch).wantStatus(200)
	generation := e.claim(`"a"`)[0].Generation
	if got := decodeBody[openapi.Limits](e.get("/limits").wantStatus(200)).Capabilities; slices.Contains(got, "positions") {
		t.Errorf("capabilities = %q, want them without positions", got)
	}

	e.claimWithKeep("[1]").wantProblem("unsupported")
	e.claimWithKeep("[]").wantStatus(200)
	for _, response := range e.commitWithAfter(generation, "0") {
		response.wantProblem("unsupported")
	}

	for _, response := range e.unchecked().commitWithAfter(generation, "null") {
		response.wantStatus(200)
	}
}
