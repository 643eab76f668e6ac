package verify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

func TestIntactPartitionsHaveNoProblems(t *testing.T) {
	f := newFixture(t)
	for n, want := range []Result{
		{EarliestOffset: 0, NextOffset: 130, Batches: 65, Records: 130, Producers: 2, Expired: 1},
		{EarliestOffset: 21, NextOffset: 130, Records: 109, Producers: 1, Older: 1, Expired: 1},
		{},
		{EarliestOffset: 3, NextOffset: 3, Older: 1},
	} {
		got := *f.verify(n)
		if n < 2 && got.Snapshots < 2 {
			t.Errorf("partition %d: got %+v, want at least 2 snapshots", n, got)
		}

		want.Topic, want.Partition, want.Problems = "t", n, []string{}
		want.Snapshots = got.Snapshots
		if n < 2 {
			if got.Bytes < 40*got.Batches || got.Segments < 2 {
				t.Errorf("partition %d: got %+v, want at least 40 bytes per batch and 2 segments", n, got)
			}
			want.Bytes, want.Segments = got.Bytes, got.Segments
		}
		if n == 1 {
			want.Batches = got.Batches
		}

		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("partition %d: want (-), got (+)\n%s", n, d)
		}
	}
}

// tamperingTransport is a transport that changes responses.
type tamperingTransport struct {
	path string // suffix of the paths whose responses it changes
	with func(body []byte) []byte
	done bool // a response has been changed
}

func (c *tamperingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil || !strings.HasSuffix(r.URL.Path, c.path) {
		return resp, err
	}

	body, err := io.ReadAll(resp.Body)
	resp.Body.Close()
	if err != nil {
		return nil, err
	}
	if changed := c.with(body); !bytes.Equal(changed, body) {
		body, c.done = changed, true
	}

	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

// editItems returns a function that changes the items of a JSON list response.
func editItems(change func(items []any) []any) func([]byte) []byte {
	return func(body []byte) []byte {
		var list map[string]any
		d := json.NewDecoder(bytes.NewReader(body))
		d.UseNumber()
		if d.Decode(&list) != nil {
			return body
		}
		list["items"] = change(list["items"].([]any))
		out, err := json.Marshal(list)
		if err != nil {
			panic(err)
		}
		return out
	}
}

// setField returns a function that sets a field of the i-th item.
func setField(i int, field string, value any) func([]byte) []byte {
	return editItems(func(items []any) []any {
		if i < len(items) {
			items[i].(map[string]any)[field] = value
		}
		return items
	})
}

// TestTamperedResponsesAreReported checks that verify reports each kind of inconsistency in the server's responses.
func TestTamperedResponsesAreReported(t *testing.T) {
	f := newFixture(t)
	const headers, bodies = "/t/partitions/0/batches", "/t/partitions/0/records"
	for name, tc := range map[string]struct {
		path, want string
		with       func([]byte) []byte
	}{
		"a batch is missing": {
			headers, "does not match its header", editItems(func(l []any) []any { return append(l[:3:3], l[4:]...) }),
		},
		"the end is missing":           {headers, "no batch at offset", editItems(func([]any) []any { return nil })},
		"a gap in the offsets":         {headers, "a batch starts at offset", setField(4, "baseOffset", 9)},
		"another length":               {headers, "does not match its header", setField(4, "bytes", 1)},
		"another checksum in a header": {headers, "does not match its header", setField(4, "crc", "00000000")},
		"a sequence twice": {
			headers, "does not follow the producer's previous batch (reused)", setField(6, "baseSeq", 0),
		},
		"a sequence left out":      {headers, "(out-of-order)", setField(6, "baseSeq", 100)},
		"an epoch that comes back": {headers, "(fenced)", setField(5, "epoch", 0)},
		"a first sequence left out, after a batch without a producer": {
			headers, "(out-of-order)", setField(64, "baseSeq", 1),
		},
		"a flipped bit": {
			bodies, "fails its CRC32C", func(b []byte) []byte { b = bytes.Clone(b); b[40] ^= 4; return b },
		},
		"segments with a hole": {"/t/partitions/0", "the next segment starts at", func(b []byte) []byte {
			return bytes.Replace(b, []byte(`"segments":[{"baseOffset":0,"nextOffset":`),
				[]byte(`"segments":[{"baseOffset":0,"nextOffset":1`), 1)
		}},
		"a snapshot that differs": {
			"/verify", "snapshot at offset",
			func([]byte) []byte { return []byte(`{"match":false,"differences":["producer 7"]}`) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := &tamperingTransport{path: tc.path, with: tc.with}
			r := f.verify(0, producer.WithTransport(c))
			if !c.done {
				t.Fatal("the test did not change any response")
			}
			if len(r.Problems) == 0 || !strings.Contains(strings.Join(r.Problems, "\n"), tc.want) {
				t.Errorf("got the problems %q, want %q", r.Problems, tc.want)
			}
		})
	}
}

// TestDamagedBatchIsNamed checks that a batch that the server reports as damaged is a problem,
// and that the rest of the partition is still verified.
func TestDamagedBatchIsNamed(t *testing.T) {
	f := newFixture(t)
	broken := roundTripper(func(r *http.Request) (*http.Response, error) {
		if strings.HasSuffix(r.URL.Path, "/records") && r.URL.Query().Get("offset") == "0" {
			rec := httptest.NewRecorder()
			rec.Header().Set("Content-Type", "application/problem+json")
			rec.WriteHeader(http.StatusInternalServerError)
			fmt.Fprint(rec,
				`{"type":"/problems/records-damaged","title":"t","status":500,`+
					`"detail":"the batch at offset 0 is damaged","instance":"/","code":"records-damaged",`+
					`"retryable":false,"outcome":"not-applied","requestId":"r"}`)
			resp := rec.Result()
			resp.Request = r
			return resp, nil
		}
		return http.DefaultTransport.RoundTrip(r)
	})

	r := f.verify(0, producer.WithTransport(broken))
	if len(r.Problems) != 1 || !strings.Contains(r.Problems[0], "the batch at offset 0 is damaged") {
		t.Errorf("got the problems %q, want only the damaged batch", r.Problems)
	}
	if r.NextOffset != 130 || r.Batches != 64 {
		t.Errorf("verified %d batches up to offset %d, want 64 up to 130", r.Batches, r.NextOffset)
	}
}

// TestPageWithMoreBatchesThanHeaders checks that a page is read once and verified to its end, although its headers
// take several requests.
func TestPageWithMoreBatchesThanHeaders(t *testing.T) {
	const (
		partition = 2
		batches   = 2*maxHeadersPerRequest + 500
		changedAt = batches - 10
	)
	f := newFixture(t)
	for sequence := range int64(batches) {
		f.append(partition, 0, 0, sequence, 1)
	}

	reads := 0
	r := f.verify(partition, producer.WithTransport(roundTripper(func(r *http.Request) (*http.Response, error) {
		if strings.HasSuffix(r.URL.Path, "/records") {
			reads++
		}
		return http.DefaultTransport.RoundTrip(r)
	})))
	if len(r.Problems) > 0 || r.Batches != batches || reads != 1 {
		t.Errorf("after %d reads, got %+v; want one read, %d batches and no problems", reads, r, batches)
	}

	r = f.verify(partition, producer.WithTransport(&tamperingTransport{path: "/batches", with: func(body []byte) []byte {
		return bytes.Replace(body, fmt.Appendf(nil, `"baseSeq":%d`, changedAt), []byte(`"baseSeq":9999`), 1)
	}}))
	if want := fmt.Sprintf("the batch at offset %d,", changedAt); !strings.Contains(strings.Join(r.Problems, "\n"), want) {
		t.Errorf("got the problems %q, want %q", r.Problems, want)
	}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// TestAppendsDuringVerificationAreNotProblems checks that appends during a verification are no problem: a producer
// stores records before each of its requests.
func TestAppendsDuringVerificationAreNotProblems(t *testing.T) {
	f := newFixture(t)
	requests := int64(0)
	r := f.verify(0, producer.WithTransport(roundTripper(func(r *http.Request) (*http.Response, error) {
		f.append(0, 0, 10, 2*requests, 2)
		requests++
		return http.DefaultTransport.RoundTrip(r)
	})))
	if len(r.Problems) > 0 || r.NextOffset < 130 || requests < 5 {
		t.Errorf("after %d requests, got %+v; want at least 5 requests, no problems and a next offset of 130 or more",
			requests, r)
	}
}

// TestReplacedWhileVerifying checks that a verification ends if the topic is replaced by one with fewer
// records.
func TestReplacedWhileVerifying(t *testing.T) {
	f := newFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	requests := 0
	c, err := producer.NewClient(f.url, producer.WithTransport(roundTripper(func(r *http.Request) (*http.Response, error) {
		switch requests++; requests {
		case 2:
			must(t, f.store.DeleteTopic(ctx, "t"))
			_, err := f.store.CreateTopic(ctx, "t", 1, store.DefaultConfig())
			must(t, err)
		case 20:
			cancel()
		}
		return http.DefaultTransport.RoundTrip(r)
	})))
	must(t, err)

	if r, err := Partition(ctx, c, "t", 0, func(_, _ int64) {}); !errors.Is(err, producer.CodeOffsetOutOfRange) {
		t.Errorf("Partition = %+v, %v; want offset-out-of-range", r, err)
	}
}
