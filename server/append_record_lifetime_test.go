package server_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

const preferKeysAsRecords = "Prefer: keys=as-records"

func daysInMs(days int64) string { return strconv.FormatInt(days*24*time.Hour.Milliseconds(), 10) }

// daysUntil returns the number of days until a key expires, to the nearest day.
func daysUntil(keyExpiresAt *string) int {
	const day = 24 * time.Hour
	return int(time.Until(mustParseTime(*keyExpiresAt)).Round(day) / day)
}

func TestKeysOfAnImportLastAsLongAsTheirRecords(t *testing.T) {
	t.Parallel()
	const byID, line = "idempotencyKeyFrom=each:/id", `{"id":1}` + "\n"
	for name, c := range map[string]struct {
		settings, query, body string
		days                  int
	}{
		"default topic":         {`{}`, byID, line, 800},
		"retention and segment": {`{"retentionMs":` + daysInMs(30) + `}`, byID, line, 37},
		"short retention":       {`{"retentionMs":` + daysInMs(1) + `}`, byID, line, 7},
		"longest retention":     {`{"retentionMs":9007199254740991}`, byID, line, 800},
		"size limit":            {`{"retentionBytes":1000000}`, byID, line, 7},
		"shorter key expiry":    {`{"idempotencyMs":` + daysInMs(2) + `}`, byID, line, 2},
		"longer key expiry":     {`{"idempotencyMs":` + daysInMs(900) + `}`, byID, line, 900},
		"digest":                {`{}`, "idempotencyKeyFrom=each:digest", line, 7},
		"id and digest":         {`{}`, byID + "&idempotencyKeyFrom=each:digest", line, 7},
		"no line has an id":     {`{}`, byID + "&missingKey=store", "backup done\n", 7},
		"one line has an id":    {`{}`, byID + "&missingKey=store", "backup done\n" + line, 800},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEnv(t).unchecked()
			e.doJSON("PUT", "/topics/t", c.settings).wantStatus(201)

			stored := e.do("POST", "/topics/t/records?"+c.query, c.body, contentTypeNDJSON, preferKeysAsRecords)

			expectEqual(t, c.days, daysUntil(decodeBody[openapi.AppendRecordResponse](stored.wantStatus(200)).KeyExpiresAt))
		})
	}
}

func TestImportExtendsTheKeysOfOtherSenders(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(e *env) {
		daysAfterSending := func(headers ...string) int {
			e.postLines("", pricedLine(1, 1), headers...).wantStatus(200)
			return daysUntil(decodeBody[openapi.KeyResponse](e.get("/topics/t/keys/1").wantStatus(200)).KeyExpiresAt)
		}

		expectEqual(e.t, 7, daysAfterSending())
		expectEqual(e.t, 800, daysAfterSending(preferKeysAsRecords))
		expectEqual(e.t, 800, daysAfterSending())
	})
}
