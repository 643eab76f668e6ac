package server_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/batch"
)

// FuzzCodedBody checks that the server accepts a compressed body exactly when a reference decoder does, and that both
// decode it to the same bytes.
func FuzzCodedBody(f *testing.F) {
	for _, text := range []string{"", "v", strings.Repeat("long ", 5000)} {
		f.Add(true, []byte(gzipped(f, text)))
		f.Add(false, []byte(zstdCompressed(f, text)))
	}

	f.Add(true, []byte(gzipped(f, "one")+gzipped(f, "two")))
	f.Add(true, []byte(gzipped(f, "one")+"x"))
	f.Add(true, []byte("\x1f\x8b\x08\x40"+gzipped(f, "one")[4:])) // a reserved flag
	f.Add(false, []byte(zstdCompressed(f, "one")+zstdCompressed(f, "two")))
	f.Add(false, []byte("\x50\x2a\x4d\x18\x01\x00\x00\x00x")) // a frame to be skipped

	s := newServer(f)
	f.Fuzz(func(t *testing.T, isGzip bool, body []byte) {
		r := appendRequest("text/plain", body)
		coding, decode := "zstd", plainZstd
		if isGzip {
			coding, decode = "gzip", plainGzip
		}

		want, errWant := decode(body)
		r.Header.Set("Content-Encoding", coding)
		a, err := s.DecodeAppend(r)
		if code, _ := server.ProblemCode(err); code == "too-large" || len(want) > 1<<20 {
			return // the reference decoder's output may be truncated
		}
		if decoderRefused(t, err) != (errWant != nil) {
			t.Fatalf("%s of %x: got error %v, but the reference decoder returns %v", coding, body, err, errWant)
		}
		if err == nil && !bytes.Equal(onlyValue(t, a.Batch.Bytes), want) {
			t.Fatalf("%s of %x: the decoded value differs from the reference decoder's %x", coding, body, want)
		}
	})
}

// plainGzip decodes the members of a gzip file one at a time. It checks their flags itself, because the standard
// library accepts reserved flags, which RFC 1952 and the server refuse.
func plainGzip(body []byte) (text []byte, err error) {
	in, z := bytes.NewReader(body), new(gzip.Reader)
	for first := true; first || in.Len() > 0; first = false {
		if head := body[len(body)-in.Len():]; len(head) > 3 && head[3]&0xe0 != 0 {
			return nil, gzip.ErrHeader
		}
		if err := z.Reset(in); err != nil {
			return nil, err
		}
		z.Multistream(false)
		member, err := io.ReadAll(io.LimitReader(z, 2<<20))
		if text = append(text, member...); err != nil || len(text) > 1<<20 {
			return text, err
		}
	}

	return text, nil
}

func plainZstd(body []byte) ([]byte, error) {
	if len(body) == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	r, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8<<20),
		zstd.WithDecoderMaxMemory(8<<20)) // the server's limits
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return r.DecodeAll(body, nil)
}

// onlyValue returns the value of a batch's only record.
func onlyValue(t *testing.T, b []byte) []byte {
	t.Helper()
	rd, err := batch.NewReader(b)
	if err != nil {
		t.Fatal(err)
	}
	var rec batch.Record
	if ok, err := rd.Next(&rec); !ok || err != nil {
		t.Fatalf("Next = %t, %v; want a record", ok, err)
	}
	return bytes.Clone(rec.Value)
}

// FuzzAppendHeaders checks that the producer's headers are either refused or decoded exactly. Each number has only one
// valid spelling.
func FuzzAppendHeaders(f *testing.F) {
	f.Add("7", "0", "12", "key", "wait=0", "text/plain")
	f.Add("", "", "", "", "respond-async, WAIT=\"0\"", "")
	f.Add("9007199254740991", "9007199254740991", "9007199254740991", "ü", "", "application/octet-stream; a=b")
	f.Add("9007199254740992", "-1", "01", "", "wait", "a/b;")
	f.Add("1e3", "+1", " 1", "\x00", "=;,", "text/\xff")

	s := newServer(f)
	f.Fuzz(func(t *testing.T, pid, epoch, seq, key, prefer, media string) {
		r := appendRequest(media, []byte("v"))
		given := 0
		for name, v := range map[string]string{
			"Producer-Id": pid, "Producer-Epoch": epoch, "Producer-Seq": seq, "Record-Key": key, "Prefer": prefer,
		} {
			if v == "" {
				continue
			}
			r.Header[name] = []string{v}
			if strings.HasPrefix(name, "Producer-") {
				given++
			}
		}

		a, err := s.DecodeAppend(r)
		if err != nil {
			code, pointers := server.ProblemCode(err)
			if code != "unsupported-media-type" && len(pointers) == 0 {
				t.Errorf("got %v, want an error that points to a header", err)
			}
			return
		}
		if (a.Producer != nil) != (given == 3) {
			t.Fatalf("got producer %+v from %d producer headers, want one only from all 3", a.Producer, given)
		}

		if p := a.Producer; p != nil {
			if decimal(p.ID) != pid || decimal(p.Epoch) != epoch || decimal(p.BaseSeq) != seq {
				t.Errorf("got producer %+v, want id %q, epoch %q and sequence %q", *p, pid, epoch, seq)
			}
		}

		w := httptest.NewRecorder()
		if s.ServeHTTP(w, r.Clone(t.Context())); !json.Valid(w.Body.Bytes()) { // not-ready must be valid JSON too
			t.Errorf("body = %s, want valid JSON", w.Body)
		}
	})
}

// FuzzControlBodies checks that the other routes with a body respond to any body without a 5xx, and that only a 2xx
// changes the topics.
func FuzzControlBodies(f *testing.F) {
	for _, body := range []string{
		`{"name":"t","partitions":2}`, `{"name":"..","retentionMs":-1}`, `{"partitions":null,"segmentBytes":1024}`,
		`{"maxProducers":9007199254740991,"requireIdempotence":true}`, `{"topic":"t","partition":0}`, `{"topic":null}`,
		`{"partitions":1e3}`, `{"name":"t","name":"u"}`, `{"x":1}`, `[]`, ``, `{"name":"\ud800"}`,
	} {
		f.Add([]byte(body))
	}

	s := newServer(f)
	s.Serve(newCountingStore(f))
	topics := func() string {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/topics?limit=1000", nil))
		return w.Body.String()
	}

	f.Fuzz(func(t *testing.T, body []byte) {
		for _, to := range [][2]string{
			{"POST", "/topics"},
			{"PUT", "/topics/fuzz"},
			{"PATCH", "/topics/fuzz"},
			{"POST", "/snapshots"},
			{"POST", "/tickets"},
			{"DELETE", "/topics/fuzz"},
		} {
			before := topics()
			r := httptest.NewRequest(to[0], to[1], bytes.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			w := httptest.NewRecorder()
			s.ServeHTTP(w, r)
			if w.Code >= http.StatusInternalServerError || w.Body.Len() > 0 && !json.Valid(w.Body.Bytes()) {
				t.Errorf("%s %s = %d %s, want a status below 500 and JSON or no body", to[0], to[1], w.Code, w.Body)
			}
			if w.Code >= http.StatusMultipleChoices && topics() != before {
				t.Errorf("%s %s changed the topics, want no change with status %d", to[0], to[1], w.Code)
			}
			if w.Code == http.StatusCreated && to[0] == "POST" && to[1] == "/topics" {
				r := httptest.NewRequest(http.MethodDelete, w.Header().Get("Location"), nil)
				s.ServeHTTP(httptest.NewRecorder(), r)
			}
		}
	})
}
