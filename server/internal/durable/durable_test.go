package durable

import (
	"bufio"
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

func FuzzTopicName(f *testing.F) {
	f.Add("chat/a_1", "chat.a_1")
	f.Add("a_2e", "a.")
	f.Fuzz(func(t *testing.T, a, b string) {
		first, err := topicNameForPath(a)
		if err != nil {
			return
		}
		if second, _ := topicNameForPath(b); !store.ValidTopicName(first) || (a == b) != (first == second) {
			t.Errorf("the names are %q and %q, want valid names that are equal only for equal paths", first, second)
		}
	})
}

func FuzzReadQuery(f *testing.F) {
	f.Add("offset=0000000000000017-0a1b-0000000f&live=sse")
	f.Add("offset=now&offset=-1")
	f.Fuzz(func(t *testing.T, raw string) {
		if q, err := parseReadQuery(raw); err == nil && q.offset != offsetStart && q.offset != offsetNow &&
			q.offset != q.at.String() {
			t.Errorf("the offset %q was parsed as %q, want the same text", q.offset, q.at)
		}
	})
}

// The writer that a request names can be read back from the record's headers.
func FuzzWriter(f *testing.F) {
	f.Add("a b", "3", "0", "001")
	f.Add("", "-1", "1e3", "")
	f.Fuzz(func(t *testing.T, id, epoch, seq, streamSeq string) {
		h := http.Header{}
		for name, value := range map[string]string{
			headerProducerID: id, headerProducerEpoch: epoch, headerProducerSeq: seq, headerSeq: streamSeq,
		} {
			h.Set(name, value)
		}
		if w, err := parseSequenceHeaders(h); err == nil && w != store.WriteOf(w.Headers()) {
			t.Errorf("%+v came back as %+v", w, store.WriteOf(w.Headers()))
		}
	})
}

// Whatever body a JSON stream takes, a read returns JSON with one element for each record.
func FuzzJSONBody(f *testing.F) {
	for _, body := range []string{`[1, {"a":[]} ,null]`, `"\ud83d"`, "\xef\xbb\xbf{}", "[\"\xff\"]", "[]", " ", "[1,"} {
		f.Add([]byte(body))
	}

	f.Fuzz(func(t *testing.T, body []byte) {
		b, err := bodyToBatch(body, place.Type{Field: place.MediaJSON, Media: place.MediaJSON}, nil)
		if err != nil || b.Count == 0 || store.TooDeep(body) {
			return
		}
		if _, err = batch.Parse(b.Bytes); err != nil {
			t.Fatal(err)
		}

		stored := store.StoredBatch{BatchHeader: store.BatchHeader{LastOffset: int64(b.Count) - 1}, Bytes: b.Bytes}
		var out bytes.Buffer
		p := recordPage{records: store.Records{Batches: []store.StoredBatch{stored}}, end: int64(b.Count)}
		if err := writeRecordValues(&out, place.MediaJSON, &p); err != nil {
			t.Fatal(err)
		}

		var elements []jsontext.Value
		if err := json.Unmarshal(out.Bytes(), &elements, place.Lenient); err != nil || len(elements) != int(b.Count) {
			t.Errorf("%d records were read as %q (%v), want a JSON array with an element for each",
				b.Count, out.Bytes(), err)
		}
	})
}

// The writer copies runs of ordinary bytes. Its events must equal those for single bytes, wherever records and events
// split the text.
func FuzzSSEData(f *testing.F) {
	for _, text := range []string{
		"one\r\ntwo\r\rthree\n\n four  \r \n", "a\tcaf\xc3\xa9 x\xf0\x9f\x98\x80y", "ab\xc3cd\xa9\xe2\x82\nef\xe2", "  a\x00b",
	} {
		for split := range len(text) {
			f.Add([]byte(text), uint(split), split%2 == 0)
		}
	}

	f.Fuzz(func(t *testing.T, text []byte, split uint, newEvent bool) {
		split %= uint(len(text) + 1)
		encode := func(bytesPerWrite int) string {
			var events bytes.Buffer
			var data sseDataWriter
			out := bufio.NewWriter(&events)
			data.beginEvent(out)
			for i, record := range [][]byte{text[:split], text[split:]} {
				if i > 0 && newEvent {
					data.endEvent(false)
					data.beginEvent(out)
				}
				for piece := range slices.Chunk(record, bytesPerWrite) {
					_, _ = data.Write(piece)
				}
			}
			data.endEvent(true)
			_ = out.Flush()
			return events.String()
		}

		if got, want := encode(len(text)+1), encode(1); got != want {
			t.Errorf("%q split at %d was sent as %q, want %q", text, split, got, want)
		}
	})
}

func TestControlEvents(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		end    int64
		closed bool
		fields string
	}{
		{1, false, `,"streamCursor":"77"`},
		{1, true, `,"streamCursor":"77"`},
		{2, false, `,"streamCursor":"77","upToDate":true`},
		{2, true, `,"upToDate":true,"streamClosed":true`},
	} {
		var got bytes.Buffer
		p := recordPage{end: c.end}
		p.records.Bounds = store.Bounds{TopicID: "0a1b", History: 15, HighWatermark: 2, Closed: c.closed}
		err := writeBuffered(&got, func(out *bufio.Writer) error {
			writeControlEvent(out, &p, "77")
			return nil
		})

		const format = "event: control\ndata:{\"streamNextOffset\":\"000000000000000%d-0a1b-0000000f\"%s}\n\n"
		if want := fmt.Sprintf(format, c.end, c.fields); err != nil || got.String() != want {
			t.Errorf("got %q, %v; want %q", got.String(), err, want)
		}
	}
}
