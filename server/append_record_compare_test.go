package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/stack"
)

// onEachEngine runs a test with a topic t of four partitions, on both embedded engines.
func onEachEngine(t *testing.T, test func(e *env)) {
	t.Helper()
	for name, open := range map[string]func(*testing.T) store.Engine{
		"memory": func(*testing.T) store.Engine { return memory.Open(memory.Options{}) },
		"bolt":   func(t *testing.T) store.Engine { return openBolt(t, t.TempDir()) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEnvWithStore(t, stack.New(open(t), stack.Options{})).unchecked()
			e.doJSON("PUT", "/topics/t", `{"partitions":4}`).wantStatus(201)
			test(e)
		})
	}
}

func pricedLine(id, price int) string {
	return fmt.Sprintf(`{"id":%d,"customer":"c%d","price":%d}`+"\n", id, id%5, price)
}

// pricedLines returns the lines with the ids in [from, to), whose price is 1.
func pricedLines(from, to int) string {
	var b strings.Builder
	for id := from; id < to; id++ {
		b.WriteString(pricedLine(id, 1))
	}
	return b.String()
}

func (e *env) postLines(query, body string, headers ...string) *response {
	return e.do("POST", keyPerRecordPath+query, body, append(headers, contentTypeNDJSON)...)
}

// wantRefusedLines expects key-reused for exactly the records with the given pointers.
func (r *response) wantRefusedLines(t testing.TB, pointers ...string) openapi.Problem {
	t.Helper()
	p := decodeBody[openapi.Problem](r.wantStatus(422))
	expectEqual(t, "key-reused", p.Code)

	var got []string
	for _, e := range p.Errors {
		got = append(got, e.Pointer)
	}
	expectEqual(t, pointers, got)
	return p
}

func TestOnlyTheDifferingLinesAreRefused(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(e *env) {
		const byCustomer = "&keyFrom=body:/customer"
		e.postLines(byCustomer, pricedLines(0, 10)).wantStatus(200)
		first := decodeBody[openapi.KeyResponse](e.get("/topics/t/keys/2").wantStatus(200))
		otherCustomer := `{"id":7,"customer":"c0","price":1}` + "\n"
		body := "\n" + pricedLines(0, 2) + pricedLine(2, 9) + "\n" + otherCustomer + pricedLines(8, 20)

		for _, want := range [][]int64{{10, 4}, {0, 14}} {
			p := e.postLines(byCustomer, body).wantRefusedLines(e.t, "/records/3", "/records/5")

			expectEqual(e.t, want, []int64{p.Others.Count, *p.Others.Duplicates})
			expectEqual(e.t, []any{int64(2), openapi.Unknown}, []any{*p.Refused, p.Outcome})
			expectEqual(e.t, []any{first.Partition, *first.Offset}, []any{*p.Partition, *p.OriginalOffset})
			expectEqual(e.t, true, strings.HasPrefix(p.Detail, "line 4 "))
		}
	})
}

func TestLinesOfOneRequestAreComparedWithEachOther(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(e *env) {
		otherCustomer := `{"id":1,"customer":"c0","price":1}` + "\n"
		body := pricedLines(0, 4) + pricedLine(2, 1) + otherCustomer

		p := e.postLines("&keyFrom=body:/customer", body).wantRefusedLines(e.t, "/records/5")
		expectEqual(e.t, []int64{4, 1}, []int64{p.Others.Count, *p.Others.Duplicates})
	})
}

func TestRefusalNamesAHundredLinesAndCountsAll(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(e *env) {
		e.postLines("", pricedLines(0, 150)).wantStatus(200)

		refused := e.postLines("", strings.ReplaceAll(pricedLines(0, 150), `"price":1`, `"price":2`))

		p := decodeBody[openapi.Problem](refused.wantStatus(422))
		expectEqual(e.t, []any{100, int64(150), openapi.NotApplied}, []any{len(p.Errors), *p.Refused, p.Outcome})
	})
}

func multipartForm(boundary, price string) (body, contentType string) {
	field := func(name, value string) string {
		return "--" + boundary + "\r\nContent-Disposition: form-data; name=\"" + name + "\"\r\n\r\n" + value + "\r\n"
	}
	return field("id", "1") + field("price", price) + "--" + boundary + "--\r\n",
		"Content-Type: multipart/form-data; boundary=" + boundary
}

// A sender is a way of sending the record with the id 1. Its attempts differ in everything that must not count.
type sender func(e *env, attempt int, price, query string) *response

func sendersOfJSON() map[string]sender {
	value := func(attempt int, price string) string {
		return []string{`{"id":1,"price":` + price + `}`, `{ "price": ` + price + `, "id": 1.0e0 }`}[attempt%2]
	}
	withID := func(attempt int, price string) string { return strings.Replace(value(attempt, price), "1.0e0", "1", 1) }
	post := func(e *env, attempt int, query, body string, headers ...string) *response {
		headers = append(headers, fmt.Sprint("X-Attempt: ", attempt))
		return e.doJSON("POST", "/topics/t/records?headers=x-attempt"+query, body, headers...)
	}

	return map[string]sender{
		"each": func(e *env, attempt int, price, query string) *response {
			return post(e, attempt, "&idempotencyKeyFrom=each:/id"+query, withID(attempt, price))
		},
		"field": func(e *env, attempt int, price, query string) *response {
			return post(e, attempt, "&idempotencyKeyFrom=body:/id"+query, withID(attempt, price))
		},
		"named header": func(e *env, attempt int, price, query string) *response {
			return post(e, attempt, "&idempotencyKeyFrom=header:X-Id"+query, value(attempt, price), "X-Id: 1")
		},
		"Idempotency-Key": func(e *env, attempt int, price, query string) *response {
			return post(e, attempt, query, value(attempt, price), "Idempotency-Key: 1")
		},
	}
}

func wantOneRule(e *env, first, second sender) {
	e.t.Helper()
	isDuplicate := func(r *response) bool { return decodeBody[openapi.AppendRecordResponse](r.wantStatus(200)).Duplicate }

	expectEqual(e.t, false, isDuplicate(first(e, 0, "5", "")))
	expectEqual(e.t, true, isDuplicate(second(e, 1, "5", "")))
	second(e, 2, "6", "").wantProblem("key-reused")
	expectEqual(e.t, true, isDuplicate(second(e, 3, "6", "&unchecked=true")))
}

func TestOneRuleWhereverTheKeyComesFrom(t *testing.T) {
	t.Parallel()
	for firstName, first := range sendersOfJSON() {
		for secondName, second := range sendersOfJSON() {
			t.Run(firstName+" then "+secondName, func(t *testing.T) {
				t.Parallel()
				onEachEngine(t, func(e *env) { wantOneRule(e, first, second) })
			})
		}
	}
}

func TestOneRuleForOtherKindsOfBodies(t *testing.T) {
	t.Parallel()
	const cloudEvents = "Content-Type: application/cloudevents+json; charset=utf-8"
	for name, send := range map[string]sender{
		"multipart": func(e *env, attempt int, price, query string) *response {
			body, contentType := multipartForm(fmt.Sprint("boundary-", attempt), price)
			return e.do("POST", "/topics/t/records?idempotencyKeyFrom=form:id"+query, body, contentType)
		},
		"CloudEvents": func(e *env, attempt int, price, query string) *response {
			body := []string{`{"id":1,"price":` + price + `}`, `{"price": ` + price + `, "id": 1}`}[attempt%2]
			return e.do("POST", "/topics/t/records?idempotencyKeyFrom=body:/id"+query, body, cloudEvents)
		},
		"each CloudEvent": func(e *env, attempt int, price, query string) *response {
			body := []string{`{"id":1,"price":` + price + `}`, `{"price": ` + price + `, "id": 1}`}[attempt%2]
			return e.do("POST", keyPerRecordPath+query, body, cloudEvents)
		},
		"byte order mark": func(e *env, attempt int, price, query string) *response {
			body := []string{"", "\ufeff"}[attempt%2] + `{"id":1,"price":` + price + `}`
			return e.doJSON("POST", "/topics/t/records?idempotencyKeyFrom=body:/id"+query, body)
		},
		"lines": func(e *env, attempt int, price, query string) *response {
			body := []string{"{\"a\":1}\n{\"price\":" + price + "}\n", "{\"a\": 1}\r\n{\"price\": " + price + "}"}[attempt%2]
			return e.do("POST", "/topics/t/records?idempotencyKeyFrom=header:X-Id&headers=x-attempt"+query, body,
				contentTypeNDJSON, "X-Id: 1", fmt.Sprint("X-Attempt: ", attempt))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEachEngine(t, func(e *env) { wantOneRule(e, send, send) })
		})
	}
}

func TestItemIsComparedWithTheLineThatHasItsKey(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(e *env) {
		e.postLines("", pricedLines(0, 3)).wantStatus(200)

		failed := e.appendItems([]string{
			keyedItem("t", "0", strings.TrimSpace(pricedLine(0, 1))), keyedItem("t", "1", strings.TrimSpace(pricedLine(1, 2))),
		})

		failed.wantItemsProblem(e.t, "key-reused", openapi.Unknown, "/appends/1")
	})
}

func TestLineWithTheKeyOfSeveralRecordsIsRefused(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(e *env) {
		e.do("POST", "/topics/t/records", pricedLines(1, 3), contentTypeNDJSON, "Idempotency-Key: 1").wantStatus(200)

		e.postLines("", pricedLine(1, 1)).wantRefusedLines(e.t, "/records/0")
	})
}

func TestDuplicatesOfDeletedRecordsAreCountedAsUncompared(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(e *env) {
		e.postLines("&partition=0", pricedLines(0, 10)).wantStatus(200)
		e.do("DELETE", "/topics/t/partitions/0/records?before=3", "").wantStatus(200)
		e.doJSON("POST", "/topics/t/partitions/0/erase", `{"offsets":[5,9]}`).wantStatus(200)

		again := e.postLines("", pricedLine(0, 2)+pricedLines(1, 10)).wantStatus(200)
		got := decodeBody[openapi.AppendRecordResponse](again)
		expectEqual(e.t, []int64{10, 5}, []int64{*got.Duplicates, got.Uncompared})

		alone := e.doJSON("POST", "/topics/t/records", pricedLine(5, 2), "Idempotency-Key: 5").wantStatus(200)
		got = decodeBody[openapi.AppendRecordResponse](alone)
		expectEqual(e.t, []any{true, int64(1)}, []any{got.Duplicate, got.Uncompared})

		// The neighbours of erased records are still compared.
		e.postLines("", pricedLine(6, 2)).wantRefusedLines(e.t, "/records/0")
	})
}

func TestOldBatchWhoseRecordsAreDeletedIsUncompared(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(e *env) {
		pid := decodeBody[openapi.ProducerID](e.do("POST", "/producers", "").wantStatus(201)).PID
		send := func(seq int) openapi.AppendResponse {
			body := fmt.Sprintf(`{"pid":%d,"epoch":0,"baseSeq":%d,"records":[{"value":1},{"value":2}]}`, pid, seq)
			return decodeBody[openapi.AppendResponse](e.doJSON("POST", keyedBatchPath, body).wantStatus(200))
		}
		for n := range 8 {
			send(2 * n)
		}

		e.do("DELETE", "/topics/t/partitions/0/records?before=2", "").wantStatus(200)

		expectEqual(e.t, []int64{2, 0}, []int64{send(0).Uncompared, send(2).Uncompared})
	})
}

func TestMadeUpKeyIncludesTheCaller(t *testing.T) {
	t.Parallel()
	for _, selector := range []string{"each:/id", "header:X-Id"} {
		l := newAuthEnvWithStore(t, memory.Open(memory.Options{}), access.Options{})
		partition := l.createTopic("t")
		path := "/topics/t/records?missingKey=store&idempotencyKeyFrom=" + selector

		for _, host := range []string{"web-1", "web-2"} {
			token := l.grant(t, access.Grant{Name: host, Scopes: []string{"produce"}, TopicKeys: true})
			for range 2 {
				l.unchecked().do("POST", path, "No space left on device\n", contentTypeNDJSON, token).wantStatus(200)
			}
		}

		stored := decodeBody[openapi.RecordList](l.get(partition+"/records", l.root).wantStatus(200))
		expectEqual(t, 2, len(stored.Records))
	}
}

func TestRefusedLinesAreNoDuplicateBatch(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(e *env) {
		duplicatesAfter := func(query string, price int) float64 {
			e.postLines(query, pricedLine(1, price))
			return metricValues(t, e)["oncelog_batches_duplicate_total"]
		}

		expectEqual(e.t, 0, duplicatesAfter("", 1))
		expectEqual(e.t, 1, duplicatesAfter("", 1))
		expectEqual(e.t, 1, duplicatesAfter("", 2))
		expectEqual(e.t, 2, duplicatesAfter("&unchecked=true", 2))
	})
}

func TestUncheckedIsAdvisedOnlyWhereItExists(t *testing.T) {
	t.Parallel()
	for path, body := range bodiesByKeyedRoute {
		e := newEnv(t).unchecked()
		e.createTopic("t")
		e.doJSON("POST", "/topics/t/records", "17", "Idempotency-Key: a").wantStatus(200)

		p := decodeBody[openapi.Problem](e.doJSON("POST", path, body, "Idempotency-Key: a").wantStatus(422))

		expectEqual(t, path == "/topics/t/records", strings.Contains(p.Detail, "unchecked=true"))
	}
}

// It is expensive to compare JSON with a stored value that is formatted differently, so 200 padded lines are more than
// one request may compare.
func TestLinesBeyondTheReadLimitAreNamed(t *testing.T) {
	t.Parallel()
	const lines, query = 200, "&missingKey=store"
	e := newEnv(t).unchecked()
	e.createTopic("t")
	for id := range lines {
		e.postLines("", strings.Replace(pricedLine(id, 1), ",", ","+strings.Repeat(" ", 100_000), 1)).wantStatus(200)
	}
	e.do("DELETE", "/topics/t/partitions/0/records?before=1", "").wantStatus(200)

	// The line without an id is stored last, so in the second request it is beyond the limit too.
	body := "\n" + pricedLines(0, lines-1) + pricedLine(lines-1, 2) + "no id\n"
	e.postLines(query, body).wantStatus(200)
	got := decodeBody[openapi.AppendRecordResponse](e.postLines(query, body).wantStatus(200))

	if got.ResendToCompare == nil {
		t.Fatalf("no line is named, and %d are uncompared", got.Uncompared)
	}
	named := *got.ResendToCompare
	const deletedOrWithoutID = 2
	expectEqual(t, int64(len(named)+deletedOrWithoutID), got.Uncompared)
	expectEqual(t, []int64{lines - int64(len(named)) + 1, lines}, []int64{named[0], named[len(named)-1]})

	var again strings.Builder
	for _, position := range named {
		again.WriteString(strings.SplitAfter(body, "\n")[position])
	}
	e.postLines(query, again.String()).wantRefusedLines(t, fmt.Sprint("/records/", len(named)-1))
}
