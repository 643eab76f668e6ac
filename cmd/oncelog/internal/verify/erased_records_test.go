package verify

import (
	"net/http"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

func (f *fixture) erase(n int, offsets ...int64) {
	f.t.Helper()
	_, err := f.store.Erase(f.t.Context(), store.Erasure{Partition: partitionNumber(n), Offsets: offsets})
	must(f.t, err)
}

// Erased records are not a problem, even if a read ends between the parts of a batch, or if they are erased between a
// read and the request for its headers. A header that passes off a missing record as erased is a problem.
func TestErasedRecordsAreNotProblems(t *testing.T) {
	f := newFixture(t)
	f.erase(0, 0, 1, 2, 26, 127, 129)
	f.erase(1, 20, 21, 26)

	shortReads := producer.WithTransport(roundTripper(func(r *http.Request) (*http.Response, error) {
		r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "limit=1000&maxBytes", "limit=1&maxBytes", 1)
		return http.DefaultTransport.RoundTrip(r)
	}))

	for _, options := range [][]producer.ClientOption{nil, {shortReads}} {
		for n, records := range []int64{124, 107} {
			r := f.verify(n, options...)
			if len(r.Problems) > 0 || r.Records != records || r.NextOffset != 130 || r.Erased == 0 {
				t.Errorf("partition %d: got %+v, want no problems, %d records, next offset 130 and some erased",
					n, r, records)
			}
		}
	}

	eraseBeforeHeaders := producer.WithTransport(roundTripper(func(r *http.Request) (*http.Response, error) {
		if strings.HasSuffix(r.URL.Path, "/batches") {
			f.erase(0, 50, 128)
		}
		return http.DefaultTransport.RoundTrip(r)
	}))

	if r := f.verify(0, eraseBeforeHeaders); len(r.Problems) > 0 || r.Records != 122 || r.Erased != 8 {
		t.Errorf("erased during the verification: got %+v, want no problems, 122 records and 8 erased", r)
	}

	for want, with := range map[string]func([]byte) []byte{
		"of which 1 are erased and 0 can be read": setField(0, "erased", 1),
		"does not follow":                         setField(0, "baseSeq", 7),
	} {
		r := f.verify(0, producer.WithTransport(&tamperingTransport{path: "/batches", with: with}))
		if !strings.Contains(strings.Join(r.Problems, "\n"), want) {
			t.Errorf("got the problems %q, want %q", r.Problems, want)
		}
	}
}
