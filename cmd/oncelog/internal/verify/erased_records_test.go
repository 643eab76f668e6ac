package verify

import (
	"net/http"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

func (w *world) erase(n int, offsets ...int64) {
	w.t.Helper()
	_, err := w.store.Erase(w.t.Context(), store.Erasure{Partition: place(n), Offsets: offsets})
	must(w.t, err)
}

// TestHoles: erased records are no problem, also if a read ends between the parts of a batch, or they are erased between a
// read and its headers. A header that hides a missing record behind them is one.
func TestHoles(t *testing.T) {
	w := newWorld(t)
	w.erase(0, 0, 1, 2, 26, 127, 129)
	w.erase(1, 20, 21, 26)

	short := producer.WithTransport(roundTripper(func(r *http.Request) (*http.Response, error) {
		r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "limit=1000&maxBytes", "limit=1&maxBytes", 1)
		return http.DefaultTransport.RoundTrip(r)
	}))

	for _, options := range [][]producer.ClientOption{nil, {short}} {
		for n, records := range []int64{124, 107} {
			if r := w.verify(n, options...); len(r.Problems) > 0 || r.Records != records || r.NextOffset != 130 || r.Erased == 0 {
				t.Errorf("partition %d: %+v", n, r)
			}
		}
	}

	meanwhile := producer.WithTransport(roundTripper(func(r *http.Request) (*http.Response, error) {
		if strings.HasSuffix(r.URL.Path, "/batches") {
			w.erase(0, 50, 128)
		}
		return http.DefaultTransport.RoundTrip(r)
	}))

	if r := w.verify(0, meanwhile); len(r.Problems) > 0 || r.Records != 122 || r.Erased != 8 {
		t.Errorf("erased during the verification: %+v", r)
	}

	for want, with := range map[string]func([]byte) []byte{
		"of which 1 are erased and 0 can be read": set(0, "erased", 1),
		"does not follow":                         set(0, "baseSeq", 7),
	} {
		r := w.verify(0, producer.WithTransport(&tamper{path: "/batches", with: with}))
		if !strings.Contains(strings.Join(r.Problems, "\n"), want) {
			t.Errorf("found %q, want %q", r.Problems, want)
		}
	}
}
