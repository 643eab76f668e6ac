package durable

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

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
