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
	if got.Topic != "t" {
		t.Errorf("Topic = %q, want %q", got.Topic, "t")
	}
	if got.Partition != 0 {
		t.Errorf("Partition = %d, want 0", got.Partition)
	}
	if got.EarliestOffset != 0 {
		t.Errorf("EarliestOffset = %d, want 0", got.EarliestOffset)
	}
	if got.NextOffset != 5 {
		t.Errorf("NextOffset = %d, want 5", got.NextOffset)
	}
	if got.Producers != 1 {
		t.Errorf("Producers = %d, want 1", got.Producers)
	}
	if len(got.Segments) != 1 {
		t.Fatalf("len(Segments) = %d, want 1", len(got.Segments))
	}
	if got.Segments[0].Batches != 3 {
		t.Errorf("Segments[0].Batches = %d, want 3", got.Segments[0].Batches)
	}
	if got.Segments[0].NextOffset != 5 {
		t.Errorf("Segments[0].NextOffset = %d, want 5", got.Segments[0].NextOffset)
	}
	if got.Bytes != got.Segments[0].Bytes {
		t.Errorf("Bytes = %v, want %v", got.Bytes, got.Segments[0].Bytes)
	}

	rolled := decodeBody[openapi.Partition](e.do("POST", p+"/roll", "").wantStatus(200))
	if len(rolled.Segments) != 2 || rolled.Segments[1].BaseOffset != 5 {
		t.Errorf("after a roll: got segments %+v, want 2, the second at offset 5", rolled.Segments)
	}
	again := decodeBody[openapi.Partition](e.doJSON("POST", p+"/roll", "{}").wantStatus(200))
	if len(again.Segments) != 2 {
		t.Errorf("after rolling an empty segment: got %d segments, want still 2", len(again.Segments))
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
		t.Fatalf("got %+v, want 4 batches, and next offset and high watermark 7", all)
	}

	first := all.Items[0]
	if *first.PID != 0 {
		t.Errorf("first.PID = %d, want 0", *first.PID)
	}
	if *first.Epoch != 2 {
		t.Errorf("first.Epoch = %d, want 2", *first.Epoch)
	}
	if *first.BaseSeq != 0 {
		t.Errorf("first.BaseSeq = %d, want 0", *first.BaseSeq)
	}
	if first.Count != 1 {
		t.Errorf("first.Count = %d, want 1", first.Count)
	}
	if len(first.CRC) != 8 {
		t.Errorf("len(first.CRC) = %d, want 8", len(first.CRC))
	}
	if all.Items[1].PID != nil {
		t.Errorf("all.Items[1].PID = %v, want nil", *all.Items[1].PID)
	}
	if all.Items[1].Count != 2 {
		t.Errorf("all.Items[1].Count = %d, want 2", all.Items[1].Count)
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
			t.Errorf("%s: first offset, batches and next offset (-want +got):\n%s", query, d)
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
		return decodeBody[openapi.TrimResponse](
			e.do("DELETE", p+"/records?before="+before, "").wantStatus(200)).EarliestOffset
	}

	for _, step := range [][2]any{{"2", int64(2)}, {"1", int64(2)}, {"2", int64(2)}, {"0", int64(2)}, {"5", int64(5)}} {
		if got := trim(step[0].(string)); got != step[1] {
			t.Errorf("trim before %s: earliest offset = %d, want %d", step[0], got, step[1])
		}
	}

	if got := e.do("DELETE", p+"/records?before=6", "").wantProblem("offset-out-of-range"); *got.NextOffset != 5 {
		t.Errorf("trim beyond the end: NextOffset = %d, want 5", *got.NextOffset)
	}
	got := decodeBody[openapi.AppendResponse](
		e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "0")).wantStatus(200))
	if !got.Duplicate {
		t.Error("retry after the trim: Duplicate = false, want true")
	}
	if *got.BaseOffset != 0 {
		t.Errorf("retry after the trim: BaseOffset = %d, want 0", *got.BaseOffset)
	}
}

func TestProducers(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	p, q := e.createTopic("a"), e.createTopic("b")
	for i := range 5 {
		got := e.do("POST", "/producers", "").wantStatus(201)
		if want := fmt.Sprintf("/producers/%d", i); got.header.Get("Location") != want {
			t.Errorf("Location = %q, want %q", got.header.Get("Location"), want)
		}
		pid := fmt.Sprint(i)
		e.doJSON("POST", p+"/batches", batchWithRawIDs(pid, "0", "0")).wantStatus(200)
	}

	e.doJSON("POST", q+"/batches", batchWithRawIDs("1", "4", "0")).wantStatus(200)
	e.doJSON("POST", q+"/batches", batchWithRawIDs("1", "4", "0")).wantStatus(200)
	e.doJSON("POST", q+"/batches", batchWithRawIDs("1", "4", "9"), "Prefer: wait=0").
		wantProblem("out-of-order-sequence")
	e.doJSON("POST", q+"/batches", batchWithRawIDs("1", "3", "0")).wantProblem("producer-fenced")
	e.doJSON("POST", q+"/batches", `{"pid":1,"epoch":4,"baseSeq":0,"records":[{"value":2}]}`).
		wantProblem("sequence-reused")

	pages := listPages(e, "/producers?limit=2", func(l openapi.ProducerList) *string { return l.NextPageToken })
	if len(pages) != 3 || len(pages[2].Items) != 1 {
		t.Errorf("got pages %+v, want 3, the last with one producer", pages)
	}
	one := pages[0].Items[1]
	if one.PID != 1 {
		t.Errorf("one.PID = %d, want 1", one.PID)
	}
	if one.Epoch != 4 {
		t.Errorf("one.Epoch = %d, want 4", one.Epoch)
	}
	if one.Partitions != 2 {
		t.Errorf("one.Partitions = %d, want 2", one.Partitions)
	}
	if one.Counters != (openapi.ProducerCounters{Accepted: 2, Duplicate: 1, OutOfOrder: 1, Fenced: 1, Reused: 1}) {
		t.Errorf("one.Counters = %+v, want %+v",
			one.Counters, (openapi.ProducerCounters{Accepted: 2, Duplicate: 1, OutOfOrder: 1, Fenced: 1, Reused: 1}))
	}

	pagesOfP := listPages(e, p+"/producers?limit=3", func(l openapi.PartitionProducerList) *string {
		return l.NextPageToken
	})
	if len(pagesOfP) != 2 || pagesOfP[1].Items[1].PID != 4 {
		t.Errorf("got pages %+v, want 2 that end with producer 4", pagesOfP)
	}

	both := decodeBody[openapi.Producer](e.get("/producers/1").wantStatus(200))
	if both.PID != 1 {
		t.Errorf("both.PID = %d, want 1", both.PID)
	}
	if len(both.Partitions) != 2 {
		t.Fatalf("len(both.Partitions) = %d, want 2", len(both.Partitions))
	}
	if both.Partitions[0].Topic != "a" {
		t.Errorf("both.Partitions[0].Topic = %q, want %q", both.Partitions[0].Topic, "a")
	}
	if both.Partitions[1].Topic != "b" {
		t.Errorf("both.Partitions[1].Topic = %q, want %q", both.Partitions[1].Topic, "b")
	}
	state := decodeBody[openapi.PartitionProducer](e.get(q + "/producers/1").wantStatus(200))
	if d := cmp.Diff(both.Partitions[1], state); d != "" {
		t.Errorf("the producer's state differs (-by producer +by partition):\n%s", d)
	}
	if d := cmp.Diff([]openapi.RememberedBatch{{BaseSeq: 0, LastSeq: 0, BaseOffset: 0}}, state.Recent); d != "" {
		t.Errorf("recent batches (-want +got):\n%s", d)
	}
	if state.FirstSeq != 0 || state.LastSeq != 0 || *state.LastOffset != 0 {
		t.Errorf("got sequences %d to %d and last offset %d, want all 0", state.FirstSeq, state.LastSeq, *state.LastOffset)
	}

	e.do("DELETE", q+"/producers/1", "").wantStatus(204)
	e.get(q + "/producers/1").wantProblem("unknown-producer-id")
	if left := decodeBody[openapi.Producer](e.get("/producers/1").wantStatus(200)); len(left.Partitions) != 1 {
		t.Errorf("after the deletion: got partitions %+v, want 1", left.Partitions)
	}

	e.get("/producers/5").wantProblem("unknown-producer-id")
	e.do("POST", "/producers", "").wantStatus(201)
	got := string(e.get("/producers/5").wantStatus(200).body)
	if got != "{\"pid\":5,\"partitions\":[],\"rejected\":[]}\n" {
		t.Errorf("an unused producer = %s, want pid 5 with empty lists", got)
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

	got := decodeBody[openapi.SnapshotsTaken](
		e.doJSON("POST", "/snapshots", `{"topic":"a","partition":0}`).wantStatus(201))
	if len(got.Items) != 1 {
		t.Fatalf("snapshot of a partition: len(Items) = %d, want 1", len(got.Items))
	}
	if got.Items[0].Offset != 3 {
		t.Errorf("snapshot of a partition: Items[0].Offset = %d, want 3", got.Items[0].Offset)
	}
	if got.Items[0].Reason != "request" {
		t.Errorf("snapshot of a partition: Items[0].Reason = %q, want %q", got.Items[0].Reason, "request")
	}
	if got.Items[0].Producers != 3 {
		t.Errorf("snapshot of a partition: Items[0].Producers = %d, want 3", got.Items[0].Producers)
	}
	if len(got.Items[0].CRC) != 8 {
		t.Errorf("snapshot of a partition: len(Items[0].CRC) = %d, want 8", len(got.Items[0].CRC))
	}
	got = decodeBody[openapi.SnapshotsTaken](e.doJSON("POST", "/snapshots", `{"topic":"b"}`).wantStatus(201))
	if len(got.Items) != 2 {
		t.Errorf("got %d snapshots of topic b, want 2", len(got.Items))
	}

	e.doJSON("POST", p+"/batches", batchWithRawIDs("0", "0", "1")).wantStatus(200)
	if got := decodeBody[openapi.SnapshotsTaken](e.do("POST", "/snapshots", "").wantStatus(201)); len(got.Items) != 3 {
		t.Errorf("got %d snapshots of all topics, want 3", len(got.Items))
	}

	var offsets []int64
	pages := listPages(e, "/snapshots?limit=1", func(l openapi.SnapshotList) *string { return l.NextPageToken })
	for _, page := range pages {
		offsets = append(offsets, page.Items[0].Offset)
	}

	if d := cmp.Diff([]int64{3, 4, 0, 0}, offsets); d != "" {
		t.Errorf("offsets of the snapshots (-want +got):\n%s", d)
	}
	listed := decodeBody[openapi.SnapshotList](e.get("/snapshots?topic=b&partition=1").wantStatus(200))
	if len(listed.Items) != 1 || listed.Items[0].Partition != 1 {
		t.Errorf("got snapshots %+v, want one of partition 1", listed.Items)
	}

	details := listPages(e, "/snapshots/a/0/3?limit=2", func(d openapi.SnapshotDetail) *string { return d.NextPageToken })
	if len(details) != 2 {
		t.Fatalf("len(details) = %d, want 2", len(details))
	}
	if details[0].Producers != 3 {
		t.Errorf("details[0].Producers = %d, want 3", details[0].Producers)
	}
	if details[1].Items[0].PID != 2 {
		t.Errorf("details[1].Items[0].PID = %d, want 2", details[1].Items[0].PID)
	}
	if details[1].Items[0].LastSeq != 0 {
		t.Errorf("details[1].Items[0].LastSeq = %d, want 0", details[1].Items[0].LastSeq)
	}
	if len(details[1].Items[0].Recent) != 1 {
		t.Errorf("len(details[1].Items[0].Recent) = %d, want 1", len(details[1].Items[0].Recent))
	}
	verified := string(e.do("POST", "/snapshots/a/0/3/verify", "").wantStatus(200).body)
	if verified != "{\"match\":true,\"differences\":[]}\n" {
		t.Errorf("verify = %s, want a match without differences", verified)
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
			page := decodeBody[openapi.PartitionList](
				e.get("/topics/a/partitions?limit=" + limit + token).wantStatus(http.StatusOK))
			for _, p := range page.Items {
				numbers = append(numbers, p.Partition)
				alone := decodeBody[openapi.Partition](
					e.get("/topics/a/partitions/" + strconv.Itoa(p.Partition)).wantStatus(http.StatusOK))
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
			t.Errorf("in pages of %s: got partitions %v, want 0 to 6", limit, numbers)
		}
	}

	e.get("/topics/b/partitions").wantProblem("unknown-topic")
	e.get("/topics/a/partitions?pageToken=x").wantProblem("malformed-request")
	e.get("/topics/a/partitions?offset=1").wantProblem("malformed-request")
}

func TestPartitionBoundsOnly(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	const path = "/topics/a/partitions"
	e.doJSON(http.MethodPut, "/topics/a", `{"partitions":2}`).wantStatus(http.StatusCreated)
	e.doJSON(http.MethodPost, path+"/1/batches", `{"records":[{"value":1},{"value":2}]}`).wantStatus(http.StatusOK)
	e.do(http.MethodDelete, path+"/1/records?before=1", "").wantStatus(http.StatusOK)

	alone := decodeBody[openapi.Partition](e.get(path + "/1?boundsOnly=true").wantStatus(http.StatusOK))
	list := decodeBody[openapi.PartitionList](e.get(path + "?boundsOnly=true").wantStatus(http.StatusOK))
	want := openapi.Partition{Topic: "a", Partition: 1, EarliestOffset: 1, NextOffset: 2, Segments: []openapi.Segment{}}
	if d := cmp.Diff([]openapi.Partition{want, want}, []openapi.Partition{alone, list.Items[1]}); d != "" {
		t.Errorf("alone and in the list (-want +got):\n%s", d)
	}

	e.get(path + "/2?boundsOnly=true").wantProblem("unknown-partition")
	e.get(path + "/1?boundsOnly=perhaps").wantProblem("malformed-request")
}

func TestTopicTotals(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.doJSON(http.MethodPut, "/topics/a", `{"partitions":2}`).wantStatus(http.StatusCreated)
	e.doJSON(http.MethodPut, "/topics/b", `{}`).wantStatus(http.StatusCreated)

	for range 2 {
		for _, path := range []string{"/topics/a/partitions/0", "/topics/a/partitions/1"} {
			e.doJSON(http.MethodPost, path+"/batches", `{"records":[{"value":1},{"value":2}]}`).
				wantStatus(http.StatusOK)
		}
	}

	e.do(http.MethodDelete, "/topics/a/partitions/1/records?before=3", "").wantStatus(http.StatusOK)
	list := decodeBody[openapi.TopicList](e.get("/topics?totals=true").wantStatus(http.StatusOK)).Items
	var bytes int64
	for _, p := range decodeBody[openapi.PartitionList](e.get("/topics/a/partitions")).Items {
		bytes += p.Bytes
	}

	want := []*openapi.TopicTotals{{Records: 5, Appended: 8, Bytes: bytes}, {}}
	if d := cmp.Diff(want, []*openapi.TopicTotals{list[0].Totals, list[1].Totals}); d != "" {
		t.Errorf("totals (-want +got):\n%s", d)
	}
	if bytes == 0 {
		t.Error("the partitions have 0 bytes, want more")
	}

	for _, query := range []string{"", "?totals=false"} {
		list := decodeBody[openapi.TopicList](e.get("/topics" + query).wantStatus(http.StatusOK))
		if list.Items[0].Totals != nil {
			t.Errorf("%q: got totals %+v, want none", query, list.Items[0].Totals)
		}
	}
	e.get("/topics?totals=yes").wantProblem("malformed-request")
}
