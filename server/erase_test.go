package server_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// erase erases the given offsets of the partition p, and checks how many records the response counts.
func (e *env) erase(p, offsets string, want int) {
	e.t.Helper()
	erased := e.doJSON("POST", p+"/erase", `{"offsets":[`+offsets+`]}`).wantStatus(200)
	got := decodeBody[openapi.EraseResponse](erased).Erased
	if got != want {
		e.t.Errorf("erasing %s: erased = %d, want %d", offsets, got, want)
	}
}

// formatPageOffsets formats the offsets of records from fillPartition, followed by the next offset.
func formatPageOffsets(t testing.TB, records []openapi.StoredRecord, next int64) (out string) {
	t.Helper()
	for _, r := range records {
		if string(r.Value) != fmt.Sprint(r.Offset) {
			t.Errorf("offset %d has the value %s, want its offset", r.Offset, r.Value)
		}
		out += fmt.Sprint(r.Offset, " ")
	}
	return fmt.Sprint(out, "→", next)
}

// Reads skip erased records, both before and after compaction has removed their bytes.
func TestReadersSkipErasedRecords(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	fillPartition(e, p, 12, 4)
	tag := e.get(p + "/records?limit=2").wantStatus(200).header.Get("ETag")

	e.erase(p, "11,1,4,5,6,7,1,10", 7)
	e.erase(p, "1,11", 0)

	for range 2 {
		for query, want := range map[string]string{
			"": "0 2 3 8 9 →12", "offset=4": "8 9 →12", "offset=3&limit=2": "3 8 →9", "offset=10": "→12",
			"offset=10&waitMs=1": "→12",
			"from=-3":            "3 8 9 →12", "offset=-100": "0 2 3 8 9 →12", "from=2000-01-01T00:00:00Z": "0 2 3 8 9 →12",
		} {
			list := decodeBody[openapi.RecordList](e.get(p + "/records?" + query).wantStatus(200))
			if got := formatPageOffsets(t, list.Records, list.NextOffset); got != want {
				t.Errorf("%s: offsets = %s, want %s", query, got, want)
			}
			if list.EarliestOffset != 0 {
				t.Errorf("%s: earliestOffset = %d, want 0", query, list.EarliestOffset)
			}
		}

		if all := decodeBody[openapi.TopicRecordList](e.get("/topics/t/records").wantStatus(200)); len(all.Records) != 5 ||
			!all.EndOfTopic {
			t.Errorf("topic read = %+v, want 5 records and the end of the topic", all)
		}

		e.get(p+"/records?limit=2", "If-None-Match: "+tag).wantStatus(200)
		headers := decodeBody[openapi.BatchHeaderList](e.get(p + "/batches").wantStatus(200)).Items
		if len(headers) != 3 {
			t.Fatalf("batches = %+v, want 3", headers)
		}
		if headers[1].Erased != 4 || headers[2].Erased != 2 {
			t.Errorf("batches = %+v, want 4 erased records in the second and 2 in the third", headers)
		}
		if headers[2].Count != 4 || headers[2].CRC != "00000000" {
			t.Errorf("third batch = %+v, want count 4 and a zero CRC", headers[2])
		}
		e.do("POST", "/tidy", "").wantStatus(204)
	}

	next, _ := e.openEventStream(t.Context(), p+"/records?offset=10")
	e.doJSON("POST", p+"/batches", `{"records":[{"value":12}]}`).wantStatus(200)
	if ev := nextRecordEvent(t, next); !strings.Contains(ev.data, `"offset":12`) {
		t.Errorf("first event of a stream that starts at an erased record = %+v, want offset 12", ev)
	}

	if !slices.ContainsFunc(e.log.lines(t), func(l map[string]any) bool {
		return l["msg"] == "records erased" && l["count"] == 7.0
	}) {
		t.Error("the log has no line \"records erased\" with the count 7")
	}

	metrics := string(e.get("/metrics").wantStatus(200).body)
	if !strings.Contains(metrics, "\noncelog_erased_records_total 7\n") {
		t.Errorf("want 7 erased records in the metrics:\n%s", metrics)
	}
	if strings.Contains(metrics, "\noncelog_tidy_timestamp_seconds 0\n") {
		t.Error("oncelog_tidy_timestamp_seconds = 0, want the time of the last compaction")
	}
	if strings.Contains(metrics, "\noncelog_store_allocated_bytes 0\n") {
		t.Error("oncelog_store_allocated_bytes = 0, want more")
	}
}

// Claims skip erased records. Those count as lag until they are committed, and never as trimmed.
func TestClaimsSkipErasedRecords(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	fillPartition(e, p, 8, 4)
	e.commitTo(0, `"nextOffset":0`).wantStatus(200)
	e.erase(p, "1,4,6,7", 4)
	e.do("DELETE", p+"/records?before=3", "").wantStatus(200)

	c := e.claim(`"a","limit":1`)[0]
	if got := formatPageOffsets(t, c.Records, c.NextOffset); got != "3 →5" || c.Trimmed != 2 {
		t.Errorf("got offsets %s and %d trimmed, want 3 →5 and 2", got, c.Trimmed)
	}

	e.commitTo(0, commitFields(c)).wantStatus(200)
	e.erase(p, "5", 1)
	c = e.claim(`"a"`)[0]
	if got := formatPageOffsets(t, c.Records, c.NextOffset); got != "→8" {
		t.Errorf("with only erased records left: offsets = %s, want →8", got)
	}
	if lag := decodeBody[openapi.Consumer](e.get(billingPath).wantStatus(200)).Lag; lag != 3 {
		t.Errorf("with only erased records left: lag = %d, want 3", lag)
	}
	if lag := decodeBody[openapi.ConsumerPosition](e.commitTo(0, commitFields(c)).wantStatus(200)).Lag; lag != 0 {
		t.Errorf("lag after the commit = %d, want 0", lag)
	}
}

func TestRefusedErasures(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	p := e.createTopic("t")
	fillPartition(e, p, 3, 3)
	old := e.get(p + "/records").wantStatus(200).header.Get("Next-Cursor")
	e.do("DELETE", "/topics/t", "").wantStatus(204)
	fillPartition(e, e.createTopic("t"), 3, 3)

	for body, code := range map[string]string{
		`{}`: "", `{"offsets":[]}`: "", `{"offsets":null}`: "", `{"offsets":0}`: "", `{"offsets":[0,null]}`: "",
		`{"offsets":[0,-1]}`:  "",
		`{"offsets":[0,1.5]}`: "", `{"offsets":[0,"1"]}`: "", `{"offsets":[0,[1]]}`: "", `{"offsets":[0,9007199254740992]}`: "",
		`{"offsets":[0],"key":"k"}`: "", `{"offsets":[0],"cursor":""}`: "",
		`{"offsets":[0` + strings.Repeat(",0", 10_000) + `]}`: "",
		`{"offsets":[0,3]}`: "offset-out-of-range", `{"offsets":[0],"cursor":"` + old + `"}`: "position-lost",
	} {
		if code == "" {
			code = "malformed-request"
		}
		e.doJSON("POST", p+"/erase", body).wantProblem(code)
	}

	e.doJSON("POST", "/topics/t/partitions/1/erase", `{"offsets":[0]}`).wantProblem("unknown-partition")
	e.doJSON("POST", "/topics/u/partitions/0/erase", `{"offsets":[0]}`).wantProblem("unknown-topic")

	page := e.get(p + "/records").wantStatus(200)
	if n := len(decodeBody[openapi.RecordList](page).Records); n != 3 {
		t.Errorf("got %d records after refused erasures, want 3", n)
	}
	e.doJSON("POST", p+"/erase",
		`{"offsets":[0`+strings.Repeat(", 0", 9_999)+`],"cursor":"`+page.header.Get("Next-Cursor")+`"}`).wantStatus(200)
}
