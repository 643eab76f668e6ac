package server_test

import (
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/server"
)

func TestTimestampInSecondsIsRefused(t *testing.T) {
	t.Parallel()
	const records = `"records":[{"value":1},{"value":2,"timestamp":%s}]`
	for path, body := range map[string]string{
		"/topics/t/partitions/0/batches": `{"pid":%d,"epoch":0,"baseSeq":%d,` + records + `}`,
		"/appends":                       `{"appends":[{"topic":"t","partition":0,"pid":%d,"epoch":0,"baseSeq":%d,` + records + `}]}`,
		"/transactions":                  `{"pid":%d,"epoch":0,"appends":[{"topic":"t","partition":0,"baseSeq":%d,` + records + `}]}`,
	} {
		e := newEnv(t).unchecked()
		partition := e.createTopic("t")
		pid := newPID(t, e.server)

		for _, seconds := range []string{"1000000000", "1772600767", "9999999999"} {
			e.doJSON("POST", path, fmt.Sprintf(body, pid, 0, seconds)).wantProblemDetail(invalid, "/records/1/timestamp: has ten digits")
		}
		expectEqual(t, 0, len(e.readRecords(partition).Records))

		for i, timestamp := range []string{"1772600767000", "0", "999999999", "10000000000", `"1970-01-21T12:23:20.767Z"`} {
			e.doJSON("POST", path, fmt.Sprintf(body, pid, 2*i, timestamp)).wantStatus(200)
		}
		e.get("/topics/t/records").wantBodyContains(`"timestamp":"1970-01-21T12:23:20.767Z"`)
	}
}

func TestTimestampInSecondsNamesItsLine(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	lines := `{"value":1}` + "\n" + `{"value":2,"timestamp":1772600767}`
	e.do("POST", e.createTopic("t")+"/batches", lines, contentTypeNDJSON).wantProblemDetail(invalid, "line 2, timestamp: has ten digits")
}

// Java omits the seconds of a time on the full minute.
func TestTimesWithoutSeconds(t *testing.T) {
	t.Parallel()
	e := newEnv(t, func(o *server.Options) { o.DurableStreams = true }).unchecked()
	p := e.createTopic("t")
	e.doJSON("POST", p+"/batches", `{"records":[{"value":1,"timestamp":"2026-03-04T05:06Z"}]}`).wantStatus(200)

	const stored = `"timestamp":"2026-03-04T05:06:00.000Z"`
	e.get("/topics/t/records?from=2001-03-04T05:06Z").wantBodyContains(stored)
	e.get(p + "/records?from=2001-03-04T05:06+01:00").wantBodyContains(stored)
	e.get("/topics/t/export.ndjson?from=2001-03-04T05:06Z&until=2999-03-04T05:06%2B01:00").wantBodyContains(stored)
	e.doJSON("POST", "/topics/t/consumers/c/claim", `{"member":"m","from":"2001-03-04T05:06Z"}`).wantBodyContains(stored)

	e.do("PUT", "/v1/stream/s", "", contentTypePlain, "Stream-Expires-At: 2099-03-04T05:06Z").wantStatus(201)
	expectEqual(t, "2099-03-04T05:06:00Z", e.do("HEAD", "/v1/stream/s", "").header.Get("Stream-Expires-At"))
}

func TestRefusedTimestampNamesTheCause(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	p := e.createTopic("t")
	for timestamp, cause := range map[string]string{
		`1767225600123.456`: "whole milliseconds since 1970, without a decimal point",
		`1767225600123.0`:   "without a decimal point",
		`1.767225600123e12`: "without an exponent",
		`"1767225600123"`:   "remove the quotes",
	} {
		record := `{"value":1,"timestamp":` + timestamp + `}`
		e.doJSON("POST", p+"/batches", `{"records":[`+record+`]}`).wantProblemDetail(malformed, cause)
		e.do("POST", p+"/batches", record, "Content-Type: application/x-ndjson").wantProblemDetail(malformed, cause)
	}
}
