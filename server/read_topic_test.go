package server_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

// A reader gets no record twice if one of its requests goes to a server that does not know a new partition yet.
func TestReadTopicWithStaleMetadata(t *testing.T) {
	t.Parallel()
	late := &staleMetadataStore{Gateway: storetest.Gateway{Engine: memory.Open(memory.Options{})}}
	e := newEnvWithStore(t, late)
	e.doJSON("PUT", "/topics/t", `{"partitions":3}`).wantStatus(201)
	fillTopic(e, "t", 5, 1, 0, 1, 2)
	_, cursor, _ := readWholeTopic(e, "", "")
	fillTopic(e, "t", 1, 1, 0, 1, 2)

	late.unknown = 2
	first, cursor, _ := readWholeTopic(e, "waitMs=1", "&cursor="+cursor)
	_, cursor, _ = readWholeTopic(e, "waitMs=1", "&cursor="+cursor)

	late.unknown = 0
	rest, _, _ := readWholeTopic(e, "", "&cursor="+cursor)
	maps.Copy(rest, first)
	if diff := cmp.Diff(map[int][]int64{0: {5}, 1: {5}, 2: {5}}, rest); diff != "" {
		t.Errorf("offsets by partition (-want +got):\n%s", diff)
	}
}

func TestReadTopic(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":4}`).wantStatus(201)
	if got, _, n := readWholeTopic(e, "", ""); len(got) != 0 || n != 1 {
		t.Errorf("empty topic: got %v in %d requests, want nothing in 1", got, n)
	}

	fillTopic(e, "t", 50, 7, 0)
	fillTopic(e, "t", 5, 2, 1, 3)
	want := map[int][]int64{0: offsetRange(0, 50), 1: offsetRange(0, 5), 3: offsetRange(0, 5)}
	var cursor string
	for _, query := range []string{"", "limit=1", "limit=7", "maxBytes=1", "maxBytes=20&limit=100", "limit=10000"} {
		var got map[int][]int64
		got, cursor, _ = readWholeTopic(e, query, "")
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s: offsets by partition (-want +got):\n%s", query, d)
		}
	}

	// The cursor continues with later records, including those of new partitions.
	e.doJSON("PATCH", "/topics/t", `{"partitions":6}`).wantStatus(200)
	fillTopic(e, "t", 2, 1, 5, 1)
	got, _, _ := readWholeTopic(e, "", "&cursor="+cursor)
	if d := cmp.Diff(map[int][]int64{1: {5, 6}, 5: {0, 1}}, got); d != "" {
		t.Errorf("offsets after the cursor (-want +got):\n%s", d)
	}

	got, _, _ = readWholeTopic(e, "from=-1", "")
	if d := cmp.Diff(map[int][]int64{0: {49}, 1: {6}, 3: {4}, 5: {1}}, got); d != "" {
		t.Errorf("offsets with from=-1 (-want +got):\n%s", d)
	}
}

// A partition with many records does not keep the others out of a response.
func TestBusyPartitionDoesNotStarveOthers(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":3}`).wantStatus(201)
	fillTopic(e, "t", 1000, 500, 0)
	fillTopic(e, "t", 1, 1, 1, 2)

	seen := map[int]bool{}
	a := decodeBody[openapi.TopicRecordList](e.get("/topics/t/records?limit=10").wantStatus(200))
	for _, r := range a.Records {
		seen[r.Partition] = true
	}
	if len(seen) != 3 || len(a.Records) > 10 {
		t.Errorf("got %d records of the partitions %v, want at most 10 of all 3",
			len(a.Records), slices.Sorted(maps.Keys(seen)))
	}
}

func TestTopicCursors(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":2}`).wantStatus(201)
	fillTopic(e, "t", 10, 1, 0, 1)
	first := decodeBody[openapi.TopicRecordList](e.get("/topics/t/records?limit=4").wantStatus(200)).Cursor
	at := "/topics/t/records?cursor="
	e.get(at + first[:len(first)/2]).wantProblem(malformed)
	e.get(at + "17").wantProblem(malformed)
	e.get(at + first + "&from=latest").wantProblem(malformed)

	// The position of one partition says nothing about the others.
	id := e.eventIDs("/topics/t/partitions/1", 1)[0]
	e.get(at + id).wantProblem(malformed)
	e.get("/topics/t/records", acceptEventStream, "Last-Event-ID: "+id).wantProblem(malformed)

	// If retention has overtaken the reader, the problem's cursor resumes after the gap.
	e.do("DELETE", "/topics/t/partitions/1/records?before=8", "").wantStatus(200)
	trimmed := e.get(at + first).wantProblem("records-trimmed")
	got, _, _ := readWholeTopic(e, "", "&cursor="+*trimmed.Cursor)
	if d := cmp.Diff(map[int][]int64{0: offsetRange(2, 10), 1: {8, 9}}, got); d != "" {
		t.Errorf("offsets after the gap (-want +got):\n%s", d)
	}

	e.createTopic("other")
	e.get("/topics/other/records?cursor=" + first).wantProblem("position-lost")
	e.do("DELETE", "/topics/t", "").wantStatus(204)
	e.createTopic("t")
	if got := e.get(at + first).wantProblem("position-lost"); got.NextOffset != nil {
		t.Errorf("NextOffset = %d, want none for a whole topic", *got.NextOffset)
	}
}

// A reader learns that it has missed records, even in a partition that it has never seen.
func TestCursorAndTrimmedNewPartition(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":1}`).wantStatus(201)
	cursor := decodeBody[openapi.TopicRecordList](e.get("/topics/t/records").wantStatus(200)).Cursor
	e.doJSON("PATCH", "/topics/t", `{"partitions":2}`).wantStatus(200)
	fillTopic(e, "t", 10, 1, 1)
	e.do("DELETE", "/topics/t/partitions/1/records?before=8", "").wantStatus(200)
	trimmed := e.get("/topics/t/records?cursor=" + cursor).wantProblem("records-trimmed")
	if got, _, _ := readWholeTopic(e, "", "&cursor="+*trimmed.Cursor); !slices.Equal(got[1], []int64{8, 9}) {
		t.Errorf("got offsets %v, want 8 and 9 in partition 1", got)
	}
}

// A read that a trim overtakes begins later if it has no cursor. Otherwise it says where to resume.
func TestTrimmedDuringRead(t *testing.T) {
	t.Parallel()
	st := &trimmingStore{Store: memory.Open(memory.Options{})}
	e := newEnvWithStore(t, st)
	e.createTopic("t")
	fillTopic(e, "t", 10, 1, 0)
	st.before = 2
	a := decodeBody[openapi.TopicRecordList](e.get("/topics/t/records?limit=1").wantStatus(200))
	if len(a.Records) != 1 || a.Records[0].Offset != 2 {
		t.Fatalf("got records %+v, want only offset 2", a.Records)
	}

	st.before = 8
	trimmed := e.get("/topics/t/records?cursor=" + a.Cursor).wantProblem("records-trimmed")
	if got, _, _ := readWholeTopic(e, "", "&cursor="+*trimmed.Cursor); len(got[0]) != 2 {
		t.Errorf("got offsets %v, want the 2 that are left", got)
	}
}

// A read that has waited for its turn or for memory may find another topic of the same name.
func TestRecreatedDuringRead(t *testing.T) {
	t.Parallel()
	st := &pausedStore{blockingStore{memory.Open(memory.Options{}), make(chan struct{}), nil}, make(chan struct{})}
	e := newEnvWithStore(t, st)
	for _, n := range []int{0, 9} { // the position is above the end, and below
		p := e.createTopic("two")
		fillPartition(e, p, 3, 1)
		cursor := decodeBody[openapi.TopicRecordList](e.get("/topics/two/records?from=latest").wantStatus(200)).Cursor
		fillPartition(e, p, 1, 1)
		done := make(chan *response)
		go func() { done <- e.get("/topics/two/records?cursor=" + cursor) }()
		<-st.begun
		e.do("DELETE", "/topics/two", "").wantStatus(204)
		e.createTopic("two")
		if n > 0 {
			fillPartition(e, p, n, 1)
		}

		close(st.next)
		if got := (<-done).wantProblem("position-lost"); got.NextOffset != nil {
			t.Errorf("NextOffset = %d, want none for a whole topic", *got.NextOffset)
		}

		e.do("DELETE", "/topics/two", "").wantStatus(204)
		st.next = make(chan struct{})
	}
}

// The cursor of a topic with the most partitions fits into a URL.
func TestLongestCursor(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":1024}`).wantStatus(201)
	fillTopic(e, "t", 1, 1, 1000)
	a := decodeBody[openapi.TopicRecordList](e.get("/topics/t/records").wantStatus(200))
	if len(a.Records) != 1 || len(a.Cursor) > 11_000 {
		t.Errorf("got %d records and a cursor of %d characters, want 1 and at most 11,000",
			len(a.Records), len(a.Cursor))
	}
	a = decodeBody[openapi.TopicRecordList](e.get("/topics/t/records?cursor=" + a.Cursor).wantStatus(200))
	if len(a.Records) != 0 {
		t.Errorf("after the cursor: len(a.Records) = %d, want 0", len(a.Records))
	}
	if !a.EndOfTopic {
		t.Error("after the cursor: a.EndOfTopic = false, want true")
	}
}

func TestReadByKey(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":2}`).wantStatus(201)

	p := "/topics/t/partitions/0"
	for i := range 30 {
		e.doJSON("POST", p+"/batches",
			fmt.Sprintf(`{"records":[{"key":"k%d","value":%d},{"value":0},{"key":"","value":1}]}`, i%3, i)).
			wantStatus(200)
	}

	var got []int64
	for next, requests := int64(0), 0; ; requests++ {
		a := decodeBody[openapi.RecordList](
			e.get(fmt.Sprintf("%s/records?key=k1&limit=4&offset=%d", p, next)).wantStatus(200))
		for _, r := range a.Records {
			got = append(got, r.Offset)
		}
		if next = a.NextOffset; next == a.HighWatermark {
			break
		}
	}

	var want []int64
	for i := int64(1); i < 30; i += 3 {
		want = append(want, 3*i)
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("offsets in the partition (-want +got):\n%s", d)
	}

	all, _, _ := readWholeTopic(e, "key=k1&limit=3", "")
	if d := cmp.Diff(map[int][]int64{0: want}, all); d != "" {
		t.Errorf("offsets in the topic (-want +got):\n%s", d)
	}
	if a := decodeBody[openapi.RecordList](e.get(p + "/records?key=").wantStatus(200)); len(a.Records) != 30 {
		t.Errorf("got %d records with the empty key, want 30", len(a.Records))
	}
	e.get(p+"/records?key=k", "Accept: application/vnd.oncelog.batch").wantProblem(malformed)
}

// A proxy that speaks HTTP/1.0 must be able to notice a truncated response. Otherwise its client would take the lines
// that it received for the whole page, and skip the rest.
func TestLinesOverHTTP10(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	fillPartition(e, p, 30, 10)
	e.doJSON("POST", p+"/batches", `{"records":[{"value":"`+strings.Repeat("large", 20_000)+`"},{"value":1}]}`).
		wantStatus(200)

	for path, field := range map[string]string{
		p + "/records?offset=":      "Next-Offset",
		"/topics/t/records?cursor=": "Next-Cursor",
	} {
		got, next := 0, "0"
		if field == "Next-Cursor" {
			next = e.get("/topics/t/records?limit=1", "Accept: application/x-ndjson").header.Get(field)
			got = 1
		}

		for requests := 0; got < 32 && requests < 32; requests++ {
			conn := dial(t, e)
			fmt.Fprintf(conn, "GET %s%s&limit=20 HTTP/1.0\r\nAccept: application/x-ndjson\r\n\r\n", path, next)
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			lines, err := io.ReadAll(resp.Body)
			if err != nil || resp.ContentLength != int64(len(lines)) {
				t.Fatalf("got %d bytes and error %v, want the %d of Content-Length",
					len(lines), err, resp.ContentLength)
			}
			got, next = got+strings.Count(string(lines), "\n"), resp.Header.Get(field)
		}
		if got != 32 {
			t.Errorf("%s: got %d records, want 32", path, got)
		}
	}
}

func TestTopicInOtherForms(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":2}`).wantStatus(201)
	e.doJSON("POST", "/topics/t/partitions/1/batches", "{\"records\":[{\"value\":{\n\"a\":1}},{\"value\":2}]}").
		wantStatus(200)

	lines := e.get("/topics/t/records?limit=1", "Accept: application/x-ndjson").wantStatus(200)
	if got := string(lines.body); strings.Count(got, "\n") != 1 || !strings.HasPrefix(got, `{"partition":1,"offset":0,`) {
		t.Errorf("NDJSON = %s, want one line with partition 1 and offset 0", got)
	}
	rest := decodeBody[openapi.TopicRecordList](
		e.get("/topics/t/records?cursor=" + lines.header.Get("Next-Cursor")).wantStatus(200))
	if len(rest.Records) != 1 {
		t.Fatalf("after Next-Cursor: len(rest.Records) = %d, want 1", len(rest.Records))
	}
	if rest.Records[0].Offset != 1 {
		t.Errorf("after Next-Cursor: rest.Records[0].Offset = %d, want 1", rest.Records[0].Offset)
	}
	e.get("/topics/t/records", "Accept: application/vnd.oncelog.batch").wantProblem("not-acceptable")

	next, _ := e.openEventStream(t.Context(), "/topics/t/records")
	event := func() (a openapi.TopicRecordList, id string) {
		ev := nextRecordEvent(t, next)
		if err := json.Unmarshal([]byte(ev.data), &a); err != nil {
			t.Fatal(err)
		}
		return a, ev.id
	}

	first, id := event()
	if len(first.Records) != 2 {
		t.Errorf("first event: len(first.Records) = %d, want 2", len(first.Records))
	}
	if first.Cursor != id {
		t.Errorf("first event: first.Cursor = %v, want %v", first.Cursor, id)
	}

	fillTopic(e, "t", 1, 1, 0)
	if second, _ := event(); len(second.Records) != 1 || second.Records[0].Partition != 0 {
		t.Errorf("second event = %+v, want one record of partition 0", second)
	}

	next, _ = e.openEventStream(t.Context(), "/topics/t/records", "Last-Event-ID: "+id)
	if again, _ := event(); len(again.Records) != 1 || again.Records[0].Partition != 0 {
		t.Errorf("after reconnecting: got %+v, want one record of partition 0", again)
	}

	next, _ = e.openEventStream(t.Context(), "/topics/t/records?limit=1") // the limit applies to each event
	for range 3 {
		if one, _ := event(); len(one.Records) != 1 {
			t.Fatalf("got %d records in an event, want 1", len(one.Records))
		}
	}
}

func TestLongPollOfTopic(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":2}`).wantStatus(201)
	done := make(chan *response)
	go func() { done <- e.get("/topics/t/records?waitMs=60000") }()
	fillTopic(e, "t", 1, 1, 1)
	if a := decodeBody[openapi.TopicRecordList]((<-done).wantStatus(200)); len(a.Records) != 1 {
		t.Errorf("got %d records, want 1", len(a.Records))
	}
	a := decodeBody[openapi.TopicRecordList](e.get("/topics/t/records?from=latest&waitMs=10").wantStatus(200))
	if len(a.Records) != 0 {
		t.Errorf("after the timeout: len(a.Records) = %d, want 0", len(a.Records))
	}
	if !a.EndOfTopic {
		t.Error("after the timeout: a.EndOfTopic = false, want true")
	}
}
