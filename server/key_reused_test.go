package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/repeat"
)

// keyedRoutes maps the routes that take one idempotency key for a list of records to their bodies.
var keyedRoutes = map[string]string{
	"/topics/t/partitions/0/batches": `{"records":[%s]}`,
	"/transactions": `{"appends":[{"topic":"t","partition":1,"records":[{"value":0}]},` +
		`{"topic":"t","partition":0,"records":[%s]}]}`,
}

func newComparingEnv(t *testing.T) *env {
	t.Helper()
	e := newBoltEnv(t).unchecked()
	e.doJSON("PUT", "/topics/t", `{"partitions":2}`).wantStatus(201)
	e.server.Serve(repeat.New(e.store))
	return e
}

// recordWithHeaders returns a record with the value 1, and with headers that are given as name=value.
func recordWithHeaders(headers ...string) string {
	items := make([]string, len(headers))
	for i, h := range headers {
		name, value, _ := strings.Cut(h, "=")
		items[i] = fmt.Sprintf(`{"name":%q,"value":%q}`, name, value)
	}
	return `{"value":1,"headers":[` + strings.Join(items, ",") + `]}`
}

func TestRetryWithAKeyMayHaveAnotherTrace(t *testing.T) {
	t.Parallel()
	for _, other := range [][]string{nil, {"kind=paid"}} {
		attempts := []string{
			recordWithHeaders(other...),
			recordWithHeaders(append(other, "traceparent=1")...),
			recordWithHeaders(append([]string{"Traceparent=2", "tracestate=a"}, other...)...),
		}

		for path, body := range keyedRoutes {
			e := newComparingEnv(t)
			for n, first := range attempts {
				key := fmt.Sprint("Idempotency-Key: order-", n)
				e.doJSON("POST", path, fmt.Sprintf(body, first), key).wantStatus(200)
				for _, retry := range attempts {
					e.doJSON("POST", path, fmt.Sprintf(body, retry), key).wantStatus(200).wantBodyContains(`"duplicate":true`)
				}
			}
		}
	}
}

func TestRetryWithASequenceMustRepeatItsTrace(t *testing.T) {
	t.Parallel()
	const path, body = "/topics/t/partitions/0/batches", `{"pid":%d,"epoch":0,"baseSeq":0,"records":[%s]}`
	e := newComparingEnv(t)
	pid := decodeBody[openapi.ProducerID](e.do("POST", "/producers", "").wantStatus(201)).PID

	e.doJSON("POST", path, fmt.Sprintf(body, pid, recordWithHeaders("traceparent=1"))).wantStatus(200)
	e.doJSON("POST", path, fmt.Sprintf(body, pid, recordWithHeaders("traceparent=2"))).wantProblem("sequence-reused")
}

func TestKeyReusedSaysWhatDiffers(t *testing.T) {
	t.Parallel()
	const first = `{"key":"secret1","value":["secret2"],"timestamp":1772600767000,` +
		`"headers":[{"name":"secret3","value":"secret4"},{"name":"kind","value":"secret5"}]},{"value":2}`
	with := func(replacements ...string) string { return strings.NewReplacer(replacements...).Replace(first) }

	for path, body := range keyedRoutes {
		e := newComparingEnv(t)
		e.doJSON("POST", path, fmt.Sprintf(body, first), orderKeyHeader).wantStatus(200)

		for retry, cause := range map[string]string{
			with("secret1", "x"):                              "differ in their record key;",
			with("secret2", "x"):                              "differ in their value;",
			with("secret5", "x"):                              `differ in their header "kind";`,
			with(`{"name":"secret3","value":"secret4"},`, ""): "a header that this request lacks",
			with("767000", "768000"):                          "only in their timestamp",
			with(`"timestamp":1772600767000,`, "", "[", "[ "): "only in their timestamp",
			with("767000", "768000", ":2}", ":3}"):            "their value and their timestamp",
			with(`,{"value":2}`, ""):                          "the number of records differs",
		} {
			response := e.doJSON("POST", path, fmt.Sprintf(body, retry), orderKeyHeader)
			response.wantProblemDetail("key-reused", cause)
			if strings.Contains(string(response.body), "secret") {
				t.Errorf("the refusal is %s, want nothing of the stored record in it", response.body)
			}
		}
	}
}

func TestKeyReusedOfARecordSaysWhatDiffers(t *testing.T) {
	t.Parallel()
	const each = "/topics/t/records?idempotencyKeyFrom=each:/id"
	e := newComparingEnv(t)
	e.doJSON("POST", each, `[{"id":"a"}]`).wantStatus(200)

	e.doJSON("POST", each, `[{"id":"a","n":1}]`).wantProblemDetail("key-reused", "has another value")
	e.doJSON("POST", each+"&key=k", `[{"id":"a"}]`).wantProblemDetail("key-reused", "has another record key")
	e.doJSON("POST", "/topics/t/records", `2`, "Idempotency-Key: a").wantProblemDetail("key-reused", "differ in their value")
}

func TestKeyReusedOfASplitTransactionNamesAddedPartitions(t *testing.T) {
	t.Parallel()
	const cause = "partitions were added"
	e := newComparingEnv(t)
	transact := func(key string, appends ...string) *response {
		for i, records := range appends {
			appends[i] = fmt.Sprintf(`{"topic":"t","partition":%d,"records":[%s]}`, i, records)
		}
		return e.doJSON("POST", "/transactions", `{"appends":[`+strings.Join(appends, ",")+`]}`, "Idempotency-Key: "+key)
	}
	anna, ben, carl := `{"key":"anna","value":1}`, `{"key":"ben","value":1}`, `{"key":"carl","value":1}`

	transact("one", anna+","+ben).wantStatus(200)
	transact("one", anna, ben).wantProblemDetail("key-reused", cause)

	transact("two", anna, ben+","+carl).wantStatus(200)
	transact("two", anna+","+ben, carl).wantProblemDetail("key-reused", cause)
	transact("two", ben, anna+","+carl).wantProblemDetail("key-reused", cause)

	changed := transact("two", `{"key":"anna","value":2}`, ben+","+carl).wantProblem("key-reused")
	if strings.Contains(changed.Detail, cause) {
		t.Errorf("another value gets %q, want no word of added partitions", changed.Detail)
	}
}
