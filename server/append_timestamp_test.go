package server_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/server"
)

func TestTimestampInSecondsIsLoggedOnce(t *testing.T) {
	t.Parallel()
	const records = `"records":[{"value":1},{"value":2,"timestamp":%d}]`
	for path, body := range map[string]string{
		"/topics/t/partitions/0/batches": `{"pid":0,"epoch":0,"baseSeq":%d,` + records + `}`,
		"/appends":                       `{"appends":[{"topic":"t","partition":0,"pid":0,"epoch":0,"baseSeq":%d,` + records + `}]}`,
		"/transactions":                  `{"pid":0,"epoch":0,"appends":[{"topic":"t","partition":0,"baseSeq":%d,` + records + `}]}`,
	} {
		e := newEnv(t).withWideTopic()
		for i, step := range []struct {
			timestamp int64
			warnings  int
		}{{1_772_600_767_000, 0}, {0, 0}, {1000, 0}, {1_772_600_767, 1}, {1_772_600_768, 1}} {
			e.doJSON("POST", path, fmt.Sprintf(body, 2*i, step.timestamp)).wantStatus(200)
			if got := bytes.Count(e.logText(), []byte("looks like seconds")); got != step.warnings {
				t.Errorf("%s: got %d warnings after the timestamp %d, want %d", path, got, step.timestamp, step.warnings)
			}
		}
		e.get("/topics/t/records").wantBodyContains(`"timestamp":"1970-01-21T12:23:20.767Z"`)
	}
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
