package server_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/openapi"
)

func TestPartition(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", "/producers", "").wantStatus(201)
	e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "0")).wantStatus(200)
	fillPartition(e, p, 4, 2)
	got := decodeBody[openapi.Partition](e.get(p).wantStatus(200))
	if got.Topic != "t" || got.Partition != 0 || got.EarliestOffset != 0 || got.NextOffset != 5 || got.Producers != 1 ||
		len(got.Segments) != 1 ||
		got.Segments[0].Batches != 3 || got.Segments[0].NextOffset != 5 || got.Bytes != got.Segments[0].Bytes {
		t.Errorf("%+v", got)
	}

	rolled := decodeBody[openapi.Partition](e.do("POST", p+"/roll", "").wantStatus(200))
	if len(rolled.Segments) != 2 || rolled.Segments[1].BaseOffset != 5 {
		t.Errorf("rolled: %+v", rolled)
	}
	if again := decodeBody[openapi.Partition](e.doJSON("POST", p+"/roll", "{}").wantStatus(200)); len(again.Segments) != 2 {
		t.Errorf("an empty segment was rolled: %+v", again)
	}

	e.do("POST", p+"/roll", `{"x":1}`, "Content-Type: text/plain").wantProblem("unsupported-media-type")
	e.do("POST", "/topics/u/partitions/0/roll", "").wantProblem("unknown-topic")
}

func TestBatchHeaders(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", "/producers", "").wantStatus(201)
	e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "2", "0")).wantStatus(200)
	fillPartition(e, p, 6, 2)
	all := decodeBody[openapi.BatchHeaderList](e.get(p + "/batches").wantStatus(200))
	if len(all.Items) != 4 || all.NextOffset != 7 || all.HighWatermark != 7 {
		t.Fatalf("%+v", all)
	}

	first := all.Items[0]
	if *first.PID != 0 || *first.Epoch != 2 || *first.BaseSeq != 0 || first.Count != 1 || len(first.CRC) != 8 ||
		all.Items[1].PID != nil || all.Items[1].Count != 2 {
		t.Errorf("%+v", all.Items[:2])
	}

	for query, want := range map[string][3]int64{ // first offset, batches, next
		"?offset=2&limit=1": {1, 1, 3}, "?offset=latest": {0, 0, 7}, "?offset=-1": {5, 1, 7}, "?limit=2": {0, 2, 3},
	} {
		got := decodeBody[openapi.BatchHeaderList](e.get(p + "/batches" + query).wantStatus(200))
		var base int64
		if len(got.Items) > 0 {
			base = got.Items[0].BaseOffset
		}
		if d := cmp.Diff(want, [3]int64{base, int64(len(got.Items)), got.NextOffset}); d != "" {
			t.Errorf("%s: %s", query, d)
		}
	}
	e.get(p + "/batches?offset=8").wantProblem("offset-out-of-range")
}

func TestTrim(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", "/producers", "").wantStatus(201)
	e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "0")).wantStatus(200)
	fillPartition(e, p, 4, 2)

	trim := func(before string) int64 {
		t.Helper()
		return decodeBody[openapi.TrimResponse](e.do("DELETE", p+"/records?before="+before, "").wantStatus(200)).EarliestOffset
	}

	for _, step := range [][2]any{{"2", int64(2)}, {"1", int64(2)}, {"2", int64(2)}, {"0", int64(2)}, {"5", int64(5)}} {
		if got := trim(step[0].(string)); got != step[1] {
			t.Errorf("trim before %s: earliest %d", step[0], got)
		}
	}

	if got := e.do("DELETE", p+"/records?before=6", "").wantProblem("offset-out-of-range"); *got.NextOffset != 5 {
		t.Errorf("%+v", got)
	}
	if got := decodeBody[openapi.AppendResponse](e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "0")).wantStatus(200)); !got.Duplicate ||
		*got.BaseOffset != 0 {
		t.Errorf("trimming forgot the producer: %+v", got)
	}
}

func TestProducers(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p, q := e.createTopic("a"), e.createTopic("b")
	for i := range 5 {
		got := e.do("POST", "/producers", "").wantStatus(201)
		if want := fmt.Sprintf("/producers/%d", i); got.header.Get("Location") != want {
			t.Errorf("Location %q", got.header.Get("Location"))
		}
		pid := fmt.Sprint(i)
		e.doJSON("POST", p+"/batches", batchWithRawIDs(pid, "0", "0")).wantStatus(200)
	}
	e.doJSON("POST", q+"/batches", batchWithRawIDs("1", "4", "0")).wantStatus(200)
	e.doJSON("POST", q+"/batches", batchWithRawIDs("1", "4", "0")).wantStatus(200)
	e.doJSON("POST", q+"/batches", batchWithRawIDs("1", "4", "9"), "Prefer: wait=0").wantProblem("out-of-order-sequence")
	e.doJSON("POST", q+"/batches", batchWithRawIDs("1", "3", "0")).wantProblem("producer-fenced")
	e.doJSON("POST", q+"/batches", `{"pid":1,"epoch":4,"baseSeq":0,"records":[{"value":2}]}`).wantProblem("sequence-reused")

	pages := listPages(e, "/producers?limit=2", func(l openapi.ProducerList) *string { return l.NextPageToken })
	if len(pages) != 3 || len(pages[2].Items) != 1 {
		t.Errorf("%d pages", len(pages))
	}
	one := pages[0].Items[1]
	if one.PID != 1 || one.Epoch != 4 || one.Partitions != 2 ||
		one.Counters != (openapi.ProducerCounters{Accepted: 2, Duplicate: 1, OutOfOrder: 1, Fenced: 1, Reused: 1}) {
		t.Errorf("%+v", one)
	}
	if pages := listPages(e, p+"/producers?limit=3", func(l openapi.PartitionProducerList) *string {
		return l.NextPageToken
	}); len(pages) != 2 || pages[1].Items[1].PID != 4 {
		t.Errorf("%+v", pages)
	}
	both := decodeBody[openapi.Producer](e.get("/producers/1").wantStatus(200))
	if both.PID != 1 || len(both.Partitions) != 2 || both.Partitions[0].Topic != "a" || both.Partitions[1].Topic != "b" {
		t.Errorf("%+v", both)
	}
	state := decodeBody[openapi.PartitionProducer](e.get(q + "/producers/1").wantStatus(200))
	if d := cmp.Diff(both.Partitions[1], state); d != "" {
		t.Error(d)
	}
	if d := cmp.Diff([]openapi.RememberedBatch{{BaseSeq: 0, LastSeq: 0, BaseOffset: 0}}, state.Recent); d != "" ||
		state.FirstSeq != 0 || state.LastSeq != 0 || *state.LastOffset != 0 {
		t.Errorf("%+v", state)
	}
	e.do("DELETE", q+"/producers/1", "").wantStatus(204)
	e.get(q + "/producers/1").wantProblem("unknown-producer-id")
	if left := decodeBody[openapi.Producer](e.get("/producers/1").wantStatus(200)); len(left.Partitions) != 1 {
		t.Errorf("%+v", left)
	}
	e.get("/producers/5").wantProblem("unknown-producer-id")
	e.do("POST", "/producers", "").wantStatus(201)
	if got := string(e.get("/producers/5").wantStatus(200).body); got != "{\"pid\":5,\"partitions\":[],\"rejected\":[]}\n" {
		t.Errorf("%s", got)
	}
}

func TestSnapshots(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p := e.createTopic("a")
	e.doJSON("PUT", "/topics/b", `{"partitions":2}`).wantStatus(201)

	for i := range 3 {
		e.do("POST", "/producers", "").wantStatus(201)
		e.doJSON("POST", p+"/batches", batchWithRawIDs(fmt.Sprint(i), "0", "0")).wantStatus(200)
	}
	if got := decodeBody[openapi.SnapshotsTaken](e.doJSON("POST", "/snapshots", `{"topic":"a","partition":0}`).wantStatus(201)); len(got.Items) != 1 ||
		got.Items[0].Offset != 3 || got.Items[0].Reason != "request" || got.Items[0].Producers != 3 || len(got.Items[0].CRC) != 8 {
		t.Errorf("%+v", got)
	}
	if got := decodeBody[openapi.SnapshotsTaken](e.doJSON("POST", "/snapshots", `{"topic":"b"}`).wantStatus(201)); len(got.Items) != 2 {
		t.Errorf("%+v", got)
	}

	e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "1")).wantStatus(200)
	if got := decodeBody[openapi.SnapshotsTaken](e.do("POST", "/snapshots", "").wantStatus(201)); len(got.Items) != 3 {
		t.Errorf("all: %+v", got)
	}

	var offsets []int64
	pages := listPages(e, "/snapshots?limit=1", func(l openapi.SnapshotList) *string { return l.NextPageToken })
	for _, page := range pages {
		offsets = append(offsets, page.Items[0].Offset)
	}

	if d := cmp.Diff([]int64{3, 4, 0, 0}, offsets); d != "" {
		t.Error(d)
	}
	if got := decodeBody[openapi.SnapshotList](e.get("/snapshots?topic=b&partition=1").wantStatus(200)); len(got.Items) != 1 ||
		got.Items[0].Partition != 1 {
		t.Errorf("%+v", got)
	}

	details := listPages(e, "/snapshots/a/0/3?limit=2", func(d openapi.SnapshotDetail) *string { return d.NextPageToken })
	if len(details) != 2 || details[0].Producers != 3 || details[1].Items[0].PID != 2 ||
		details[1].Items[0].LastSeq != 0 || len(details[1].Items[0].Recent) != 1 {
		t.Errorf("%+v", details)
	}
	if got := string(e.do("POST", "/snapshots/a/0/3/verify", "").wantStatus(200).body); got != "{\"match\":true,\"differences\":[]}\n" {
		t.Errorf("%s", got)
	}

	e.do("DELETE", "/snapshots/a/0/3", "").wantStatus(204)
	for _, a := range []*response{
		e.get("/snapshots/a/0/3"), e.do("DELETE", "/snapshots/a/0/3", ""), e.do("POST", "/snapshots/a/0/3/verify", ""),
	} {
		a.wantProblem("unknown-snapshot")
	}

	e.get("/snapshots/u/0/3").wantProblem("unknown-topic")
	e.get("/snapshots/a/7/3").wantProblem("unknown-partition")
	e.get("/snapshots?topic=u").wantProblem("unknown-topic")
	e.get("/snapshots?topic=..").wantProblem("unknown-topic")
	e.doJSON("POST", "/snapshots", `{"topic":"a","partition":9}`).wantProblem("unknown-partition")
}

func TestPartitionList(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.doJSON(http.MethodPut, "/topics/a", `{"partitions":7}`).wantStatus(http.StatusCreated)

	for _, path := range []string{"/topics/a/partitions/3", "/topics/a/partitions/6"} {
		e.doJSON(http.MethodPost, path+"/batches", `{"records":[{"value":1},{"value":2}]}`).wantStatus(http.StatusOK)
	}

	for _, limit := range []string{"1", "3", "7", "1000"} {
		var numbers []int
		token := ""
		for {
			page := decodeBody[openapi.PartitionList](e.get("/topics/a/partitions?limit=" + limit + token).wantStatus(http.StatusOK))
			for _, p := range page.Items {
				numbers = append(numbers, p.Partition)
				alone := decodeBody[openapi.Partition](e.get("/topics/a/partitions/" + strconv.Itoa(p.Partition)).wantStatus(http.StatusOK))
				if d := cmp.Diff(alone, p); d != "" {
					t.Errorf("alone (-) and in the list (+):\n%s", d)
				}
			}
			if page.NextPageToken == nil {
				break
			}
			token = "&pageToken=" + url.QueryEscape(*page.NextPageToken)
		}
		if !slices.Equal(numbers, []int{0, 1, 2, 3, 4, 5, 6}) {
			t.Errorf("by pages of %s: %v", limit, numbers)
		}
	}

	e.get("/topics/b/partitions").wantProblem("unknown-topic")
	e.get("/topics/a/partitions?pageToken=x").wantProblem("malformed-request")
	e.get("/topics/a/partitions?offset=1").wantProblem("malformed-request")
}

func TestTopicTotals(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.doJSON(http.MethodPut, "/topics/a", `{"partitions":2}`).wantStatus(http.StatusCreated)
	e.doJSON(http.MethodPut, "/topics/b", `{}`).wantStatus(http.StatusCreated)

	for range 2 {
		for _, path := range []string{"/topics/a/partitions/0", "/topics/a/partitions/1"} {
			e.doJSON(http.MethodPost, path+"/batches", `{"records":[{"value":1},{"value":2}]}`).wantStatus(http.StatusOK)
		}
	}

	e.do(http.MethodDelete, "/topics/a/partitions/1/records?before=3", "").wantStatus(http.StatusOK)
	list := decodeBody[openapi.TopicList](e.get("/topics?totals=true").wantStatus(http.StatusOK)).Items
	var bytes int64
	for _, p := range decodeBody[openapi.PartitionList](e.get("/topics/a/partitions")).Items {
		bytes += p.Bytes
	}

	want := []*openapi.TopicTotals{{Records: 5, Appended: 8, Bytes: bytes}, {}}
	if d := cmp.Diff(want, []*openapi.TopicTotals{list[0].Totals, list[1].Totals}); d != "" || bytes == 0 {
		t.Errorf("totals: %s", d)
	}

	for _, query := range []string{"", "?totals=false"} {
		if list := decodeBody[openapi.TopicList](e.get("/topics" + query).wantStatus(http.StatusOK)); list.Items[0].Totals != nil {
			t.Errorf("%q: totals that nobody asked for", query)
		}
	}
	e.get("/topics?totals=yes").wantProblem("malformed-request")
}
