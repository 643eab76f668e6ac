package server_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// FuzzJSONBatch checks that the decoder accepts or refuses any input. What it accepts must be valid JSON, and must
// decode to the same batch after it has been encoded again.
func FuzzJSONBatch(f *testing.F) {
	for _, in := range badJSON() {
		f.Add([]byte(in.body))
	}
	f.Add([]byte(batchWithRawIDs("1", "2", "3")))
	f.Add([]byte(byteOrderMark + `{"records":[{"value":["\ud83d"],"key":null},{"valueText":" 1","contentType":"application/json"}]}`))
	f.Add([]byte(`{"records":[{"key":"k","value":{"a":[1,null]},"headers":[{"name":"h","value":"v"}],"timestamp":"2026-01-02T03:04:05.678Z"},{"keyBase64":"aw==","valueText":"\u00e9\ud83d\ude00"}]}`))

	s := newServer(f)
	f.Fuzz(func(t *testing.T, body []byte) {
		a, err := s.DecodeAppend(appendRequest("application/json", body))
		if decoderRefused(t, err) {
			return
		}
		if !json.Valid(bytes.TrimPrefix(body, []byte(byteOrderMark))) || !utf8.Valid(body) {
			t.Errorf("the decoder accepted %q, want it to refuse invalid JSON", body)
		}

		again, err := s.DecodeAppend(appendRequest("application/json", renderBatchAsJSON(t, a, "[", ",", "]")))
		wantSameAppend(t, a, again, err)
	})
}

// FuzzNDJSON is like FuzzJSONBatch, but for NDJSON.
func FuzzNDJSON(f *testing.F) {
	for _, in := range badOther() {
		if in.headers[0] == "Content-Type: application/x-ndjson" {
			f.Add([]byte(in.body))
		}
	}

	f.Add([]byte("{\"value\":1}\r\n{\"key\":\"k\",\"valueText\":\"v\"}\n\n"))
	s := newServer(f)
	f.Fuzz(func(t *testing.T, body []byte) {
		a, err := s.DecodeAppend(appendRequest("application/x-ndjson", body))
		if decoderRefused(t, err) {
			return
		}
		if lines := strings.Count(string(body), "\n") + 1; int(a.Batch.Count) > lines {
			t.Errorf("got %d records from %d lines, want at most one for each line", a.Batch.Count, lines)
		}

		again, err := s.DecodeAppend(appendRequest("application/json", renderBatchAsJSON(t, a, "[", ",", "]")))
		wantSameAppend(t, a, again, err)
	})
}

// decoderRefused reports whether the decoder returned an error. It fails the test if that is not a proper refusal.
func decoderRefused(t *testing.T, err error) bool {
	if err == nil {
		return false
	}
	code, errs := server.ProblemCode(err)
	switch {
	case code == malformed && len(errs) > 0, code == invalid && len(errs) > 0, code == "too-large":
	default:
		t.Errorf("got code %q with pointers %v (%v), want too-large, or a client error with pointers", code, errs, err)
	}
	return true
}

// wantSameAppend fails the test unless again, the result of encoding and decoding a, equals it, and a's batch agrees
// with its bytes. err is the error of the second decoding.
func wantSameAppend(t *testing.T, a, again store.Append, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("decoding the re-encoded batch: %v", err)
	}
	if d := cmp.Diff(a, again); d != "" {
		t.Errorf("the re-encoded batch differs (-first +again):\n%s", d)
	}

	parsed, err := batch.Parse(a.Batch.Bytes)
	if err != nil {
		t.Fatalf("the decoder made a bad batch: %v", err)
	}
	if d := cmp.Diff(a.Batch, parsed); d != "" {
		t.Errorf("the batch's fields differ from its bytes (-batch +bytes):\n%s", d)
	}
}

// renderBatchAsJSON encodes a batch as a JSON body, without using any of the server's code.
func renderBatchAsJSON(t *testing.T, a store.Append, open, between, end string) []byte {
	t.Helper()
	rd, err := batch.NewReader(a.Batch.Bytes)
	if err != nil {
		t.Fatal(err)
	}

	body := map[string]json.RawMessage{}
	if p := a.Producer; p != nil {
		body["pid"], body["epoch"], body["baseSeq"] = marshal(t, p.ID), marshal(t, p.Epoch), marshal(t, p.BaseSeq)
	}

	var out []string
	var rec batch.Record
	for {
		ok, err := rd.Next(&rec)
		if err != nil {
			t.Fatal(err)
		}
		if !ok {
			break
		}
		out = append(out, renderedRecord(t, &rec))
	}

	text := open + strings.Join(out, between) + end
	fields := `"records":` + text
	for name, v := range body {
		fields += `,"` + name + `":` + string(v)
	}
	return []byte("{" + fields + "}")
}

func renderedRecord(t *testing.T, r *batch.Record) string {
	t.Helper()
	var fields []string
	add := func(name string, v any) { fields = append(fields, `"`+name+`":`+string(marshal(t, v))) }
	if r.Timestamp >= 0 {
		add("timestamp", r.Timestamp)
	}

	switch {
	case r.Key == nil:
	case r.KeyForm == batch.FormText:
		add("key", string(r.Key))
	default:
		add("keyBase64", base64.StdEncoding.EncodeToString(r.Key))
	}

	switch {
	case r.Value == nil:
		fields = append(fields, `"value":null`)
	case r.ValueForm == batch.FormText:
		add("valueText", string(r.Value))
	case r.ValueForm == batch.FormBytes:
		add("valueBase64", base64.StdEncoding.EncodeToString(r.Value))
	case r.ValueForm == batch.FormRaw:
		add("valueBase64", base64.StdEncoding.EncodeToString(r.Value))
		add("contentType", r.ContentType)
	case len(bytes.TrimSpace(r.Value)) < len(r.Value):
		add("valueText", string(r.Value))
		add("contentType", "application/json")
	default:
		fields = append(fields, `"value":`+string(r.Value))
	}
	if len(r.Headers) > 0 {
		type header struct {
			Name  string `json:"name"`
			Value string `json:"value"`
		}
		var list []header
		for _, h := range r.Headers {
			list = append(list, header(h))
		}
		add("headers", list)
	}

	return "{" + strings.Join(fields, ",") + "}"
}

func marshal(t *testing.T, v any) json.RawMessage {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// FuzzAppendHandler sends arbitrary requests to the whole handler. It must not panic or respond with a 5xx, and each
// refusal must be a problem.
func FuzzAppendHandler(f *testing.F) {
	f.Add("application/json", "", "", []byte(oneRecordBatch))
	f.Add("text/plain; charset=x", "gzip", "pid=0&epoch=0&baseSeq=0", []byte(gzipped(f, "v")))
	f.Add(batch.ContentType, "", "pid=0", []byte(encodeBatch(batch.Record{Value: []byte("v")})))
	f.Add("application/x-ndjson", "zstd", "a=%zz&;", []byte(zstdCompressed(f, `{"value":1}`)))

	s := newServer(f)
	s.Serve(newCountingStore(f))

	f.Fuzz(func(t *testing.T, media, coding, query string, body []byte) {
		r := appendRequest(media, body)
		r.URL.RawQuery = query
		if coding != "" {
			r.Header.Set("Content-Encoding", coding)
		}

		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code >= http.StatusInternalServerError ||
			(w.Code != http.StatusOK && w.Header().Get("Content-Type") != "application/problem+json") {
			t.Errorf("got %d %s, want 200 or a problem with a status below 500", w.Code, w.Body)
		}
		if !json.Valid(w.Body.Bytes()) {
			t.Errorf("body = %s, want valid JSON", w.Body)
		}
	})
}

// FuzzQuery checks that the routes with parameters respond to any query with JSON, and without a 5xx.
func FuzzQuery(f *testing.F) {
	for _, q := range []string{
		"offset=-1&limit=1", "pageToken=cDox", "offset=%ff&x", "values=base64&&waitMs=0", "before=1", "a;b",
	} {
		f.Add(q)
	}

	s := newServer(f)
	s.Serve(newCountingStore(f))

	f.Fuzz(func(t *testing.T, query string) {
		if strings.Contains(query, "wait") {
			return
		}

		for _, path := range []string{
			"/topics", "/producers", "/snapshots", "/topics/t/partitions/0/records", "/topics/t/partitions/0/batches",
			"/topics/t/partitions/0/producers",
		} {
			r := httptest.NewRequest(http.MethodGet, path, nil)
			r.URL.RawQuery = query
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)
			if w.Code >= http.StatusInternalServerError || !json.Valid(w.Body.Bytes()) {
				t.Errorf("GET %s = %d %s, want JSON and a status below 500", path, w.Code, w.Body)
			}
		}
	})
}
