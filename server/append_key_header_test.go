package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server"
)

const oneAppendTransaction = `{"appends":[{"topic":"t","partition":0,"records":[{"value":1}]}]}`

// bodiesByKeyedRoute has a valid body for each route that reads an idempotency key from a header.
var bodiesByKeyedRoute = map[string]string{
	"/topics/t/records":              "1",
	"/topics/t/partitions/0/batches": oneRecordBatch,
	"/transactions":                  oneAppendTransaction,
}

func TestSpellingsOfTheKeyHeaderAreOneKey(t *testing.T) {
	t.Parallel()
	for path, body := range bodiesByKeyedRoute {
		e := newEnv(t).unchecked()
		partition := e.createTopic("t")

		e.doJSON("POST", path, body, "X-Idempotency-Key: a").wantBodyContains(`"duplicate":false`)
		for _, name := range []string{
			"X-Idempotency-Key", "Idempotency-Key", "idempotencyKey", "idempotency_key", "x_idempotency_key",
			"Idempotence-Key", "X-Idempotent-Id", "Idempotency-Token",
		} {
			e.doJSON("POST", path, body, name+": a").wantBodyContains(`"duplicate":true`)
		}
		expectEqual(t, 1, len(e.readRecords(partition).Records))
	}
}

func TestSimilarHeadersAreNoKey(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.createTopic("t")

	for _, name := range []string{"Idempotent-Replayed", "Original-Idempotency-Key", "Idempoten", "X"} {
		for range 2 {
			e.doJSON("POST", "/topics/t/records", "1", name+": a").wantBodyContains(`"duplicate":false`)
		}
	}
}

// A library may add such a header to every request, also with the same value.
func TestOtherProtectionOverridesASpellingOfTheKeyHeader(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.createTopic("t")
	pid := newPID(t, e.server)
	const constant = "X-Idempotency-Key: a"

	for n := range int64(2) {
		transaction := fmt.Sprintf(
			`{"pid":%d,"epoch":0,"appends":[{"topic":"t","partition":0,"baseSeq":%d,"records":[{"value":1}]}]}`, pid, 2*n+1)

		e.doJSON("POST", "/topics/t/records", "1", constant, "Idempotency-Key: key-"+decimal(n)).wantStatus(200)
		e.doJSON("POST", "/topics/t/records?idempotencyKeyFrom=header:X-Id", "1", constant, "X-Id: "+decimal(n)).wantStatus(200)
		e.doJSON("POST", partition+"/batches", producerBatch(pid, 0, 2*n), constant).wantStatus(200)
		e.doJSON("POST", "/transactions", transaction, constant).wantStatus(200)
	}
	expectEqual(t, 8, len(e.readRecords(partition).Records))
}

func TestSpellingsOfTheKeyHeaderMustAgree(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.createTopic("t")

	e.doJSON("POST", "/topics/t/records", "1", "X-Idempotency-Key: a", "idempotencyKey: b").
		wantProblemDetail(malformed, "X-Idempotency-Key: differs from Idempotencykey")
	e.postTwice("/topics/t/records", "1", "X-Idempotency-Key: a", `idempotencyKey: "a"`)
	expectEqual(t, 1, len(e.readRecords(partition).Records))
}

// curl sends müller as UTF-8, and fetch as Latin-1. Accepting both would store the record twice.
func TestKeyThatIsNotUTF8IsRefused(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.createTopic("t")
	const latin1 = ": m\xfcller"

	for path, body := range bodiesByKeyedRoute {
		for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
			e.doJSON("POST", path, body, name+latin1).wantProblemDetail(malformed, name+": is not UTF-8")
		}
	}
	e.doJSON("POST", "/topics/t/records?idempotencyKeyFrom=header:X-Id", "1", "X-Id"+latin1).
		wantProblemDetail(malformed, "is not UTF-8")

	e.postTwice("/topics/t/records", "1", "Idempotency-Key: müller")
	expectEqual(t, 1, len(e.readRecords(partition).Records))
}

func TestEscapedKeyTakesPrecedenceOverTheHeader(t *testing.T) {
	t.Parallel()
	for path, body := range bodiesByKeyedRoute {
		e := newEnv(t).unchecked()
		partition := e.createTopic("t")

		e.doJSON("POST", path, body, "Idempotency-Key: kö+ln, 50%").wantBodyContains(`"duplicate":false`)
		for _, changed := range []string{"k\xf6+ln, 50%", "kÃ¶+ln, 50%"} {
			e.doJSON("POST", path, body, "Idempotency-Key: "+changed, "Prefer: wait=0, key=k%c3%B6+ln%2c%2050%25").
				wantBodyContains(`"duplicate":true`)
		}
		expectEqual(t, 1, len(e.readRecords(partition).Records))
	}
}

func TestBadEscapedKeyIsRefused(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	partition := e.createTopic("t")

	for path, body := range bodiesByKeyedRoute {
		for escaped, detail := range map[string]string{
			"%c":                          "percent-encoded UTF-8",
			"%f6":                         "percent-encoded UTF-8",
			"a%0ab":                       "without control characters",
			"":                            "key is empty",
			strings.Repeat("%c3%b6", 128): "at most 255 bytes",
		} {
			e.doJSON("POST", path, body, "Idempotency-Key: a", "Prefer: key="+escaped).wantProblemDetail(malformed, detail)
		}
		e.doJSON("POST", path, body, "Prefer: key=%c3%b6").wantProblemDetail(malformed, "Idempotency-Key: is missing")
	}
	expectEqual(t, 0, len(e.readRecords(partition).Records))
}

// A substitute is a hash of the body, so it would miss a retry whose body has changed.
func TestKeyThatIsNotUTF8IsPreferredToASubstitute(t *testing.T) {
	t.Parallel()
	for name, selectors := range map[string]string{
		"of a request":   "idempotencyKeyFrom=header:X-Id",
		"of each record": "idempotencyKeyFrom=header:X-Id&idempotencyKeyFrom=each:/id",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEnv(t).unchecked()
			partition := e.createTopic("t")
			path := "/topics/t/records?missingKey=store&unchecked=true&" + selectors

			e.doJSON("POST", path, `{"id":1,"attempt":1}`, "X-Id: m\xfcller").wantStatus(200)
			e.doJSON("POST", path, `{"id":1,"attempt":2}`, "X-Id: m\xfcller").wantStatus(200)

			expectEqual(t, 1, len(e.readRecords(partition).Records))
		})
	}
}

func TestWebPageMaySendEverySpellingOfTheKeyHeader(t *testing.T) {
	t.Parallel()
	const origin, names = "https://shop.example", "idempotency_key, idempotencykey, x-idempotency-key"
	e := newEnv(t, func(o *server.Options) { o.CORSOrigins = []string{origin} }).unchecked()

	preflight := e.do("OPTIONS", "/topics/t/records", "",
		"Origin: "+origin, "Access-Control-Request-Method: POST", "Access-Control-Request-Headers: "+names)
	expectEqual(t, names, strings.ToLower(preflight.header.Get("Access-Control-Allow-Headers")))
}
