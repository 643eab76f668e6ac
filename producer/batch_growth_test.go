package producer_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
)

const (
	usualBatchBytes   = 256 << 10
	grownBatchBytes   = 512 << 10
	importBufferBytes = 6 << 20
)

// importMiB sends records of 16 KiB to one partition as fast as a producer with a small buffer takes them. It checks
// that each is stored once and in order, and returns the sizes of the requests.
func (w *world) importMiB(mib int, opts ...producer.Option) (sizes []int) {
	w.t.Helper()
	defaults := []producer.Option{producer.WithTransport(w.network), producer.WithBufferBytes(importBufferBytes)}
	p := must[*producer.Producer](w.t)(producer.New("http://oncelog.test", append(defaults, opts...)...))

	r := keyedRecord(0, 3)
	var futures []producer.Future
	for n := range 64 * mib {
		r.Value = fmt.Appendf(make([]byte, 16<<10), "%d", n)
		futures = append(futures, p.Send(w.t.Context(), r))
	}
	wantOffsets(w.t, futures, 0)
	closeProducer(w.t, p)

	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.requests {
		if r.Op == "append" {
			sizes = append(sizes, len(r.Body))
		}
	}
	return sizes
}

func TestBatchesGrowOnlyIfTheServerIsFast(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prepare func(*world) []producer.Option
		grows   bool
	}{
		"fast server":    {grows: true, prepare: func(*world) []producer.Option { return nil }},
		"named producer": {grows: true, prepare: func(*world) []producer.Option { return withName("importer") }},
		"chosen size": {prepare: func(*world) []producer.Option {
			return []producer.Option{producer.WithBatchBytes(usualBatchBytes)}
		}},
		"gateway": {prepare: func(w *world) []producer.Option {
			return []producer.Option{producer.WithTransport(&gatewayImitator{RoundTripper: w.network})}
		}},
		"topic's limit": {prepare: func(w *world) []producer.Option { w.limitBatches(usualBatchBytes - 1000); return nil }},
		"slow link":     {prepare: func(w *world) []producer.Option { w.delayResponses(time.Second); return nil }},
		"bucket":        {prepare: func(w *world) []producer.Option { w.delayResponses(100 * time.Millisecond); return nil }},
		"quota": {prepare: func(w *world) []producer.Option {
			w.setFaults(quotaOfBytesPerSecond(1 << 20))
			return nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				largest := slices.Max(w.importMiB(16, c.prepare(w)...))
				if grew := largest > usualBatchBytes; grew != c.grows || largest > grownBatchBytes {
					t.Errorf("the largest batch had %d bytes, want more than 256 KiB: %t, and at most 512 KiB", largest, c.grows)
				}
			})
		})
	}
}

func withName(name string) []producer.Option { return []producer.Option{producer.WithName(name)} }

func quotaOfBytesPerSecond(limit int) func(request) fault {
	var second int64
	used := 0
	return func(r request) fault {
		if now := r.At.Unix(); now != second {
			second, used = now, 0
		}
		if used += len(r.Body); used > limit {
			return fault{code: producer.CodeRateLimited, retryAfter: "1"}
		}
		return fault{}
	}
}

func TestBatchesShrinkAgainIfTheServerSlowsDown(t *testing.T) {
	t.Parallel()
	inWorld(t, func(t *testing.T, w *world) {
		uploaded := 0
		w.setFaults(func(r request) fault {
			if uploaded += len(r.Body); uploaded > 12<<20 {
				return fault{responseDelay: time.Second}
			}
			return fault{}
		})

		sizes := w.importMiB(28)
		if largest, atEnd := slices.Max(sizes), slices.Max(sizes[len(sizes)-8:]); largest <= usualBatchBytes || atEnd > usualBatchBytes {
			t.Errorf("batches had up to %d bytes, and %d at the end, want more than 256 KiB only before the end", largest, atEnd)
		}
	})
}

// The proxy does not say what its limit is.
func TestBatchesStopGrowingAfterAProxysRefusal(t *testing.T) {
	t.Parallel()

	// Only the batches that were started before the first refusal are too large. Those are the full batches in the
	// buffer, and the open batch, which keeps its larger size limit and is filled later.
	const maxRefused = importBufferBytes/grownBatchBytes + 1

	for _, options := range [][]producer.Option{nil, {producer.WithName("importer"), producer.WithResume()}} {
		inWorld(t, func(t *testing.T, w *world) {
			w.setFaults(func(r request) fault {
				if len(r.Body) > 300<<10 {
					return fault{status: http.StatusRequestEntityTooLarge}
				}
				return fault{}
			})

			refused := slices.DeleteFunc(w.importMiB(32, options...), func(size int) bool { return size <= 300<<10 })
			if len(refused) == 0 || len(refused) > maxRefused {
				t.Errorf("with %d options, the proxy refused %d batches, want 1 to %d", len(options), len(refused), maxRefused)
			}
		})
	}
}
