package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	topic       = "load"
	recordBytes = kib
	// A load repeats its values after this many bytes, which is more than any server compresses together.
	distinctBytes = 32 * mib
)

// jsonValues returns orders of recordBytes each, which Zstandard compresses to about a fifth.
func jsonValues() [][]byte {
	random := rand.New(rand.NewPCG(1, 1))
	states := []string{"ordered", "reserved", "sent", "arrived", "refunded"}
	values := make([][]byte, distinctBytes/recordBytes)
	for i := range values {
		var lines []string
		for range 14 {
			lines = append(lines, fmt.Sprintf(`{"item":"%08x","count":%d,"price":%d,"status":%q}`,
				random.Uint32(), 1+random.IntN(9), random.IntN(100_000), states[random.IntN(len(states))]))
		}
		head := fmt.Sprintf(`{"order":"%016x","lines":[%s],"comment":"`, random.Uint64(), strings.Join(lines, ","))
		values[i] = fmt.Appendf(nil, `%-*s"}`, recordBytes-2, head)
	}
	return values
}

func randomValues(size int) [][]byte {
	all := make([]byte, distinctBytes/size*size)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(all) // It never fails.
	return slices.Collect(slices.Chunk(all, size))
}

// A histogram counts durations in buckets that are one percent wide. It is safe for concurrent use.
type histogram struct{ buckets [2500]atomic.Int64 }

func (h *histogram) add(d time.Duration) {
	bucket := int(100 * math.Log(float64(max(d.Microseconds(), 1))))
	h.buckets[min(bucket, len(h.buckets)-1)].Add(1)
}

// percentile returns milliseconds, or NaN for an empty histogram.
func (h *histogram) percentile(percent float64) float64 {
	var total, seen int64
	for i := range h.buckets {
		total += h.buckets[i].Load()
	}

	for i := range h.buckets {
		seen += h.buckets[i].Load()
		if seen > 0 && float64(seen) >= float64(total)*percent/100 {
			return math.Exp((float64(i)+0.5)/100) / 1000
		}
	}
	return math.NaN()
}

// A sender appends records to the topic without waiting for each.
type sender interface {
	// send blocks while the client's buffer is full.
	send(ctx context.Context, key, value []byte, done func(error))
	flush(ctx context.Context) error
}

// A load sends records at a fixed rate or at full speed, and measures their latency.
type load struct {
	values [][]byte
	rate   int // records per second; 0 means full speed
	start  time.Time

	stored  atomic.Int64 // bytes of acknowledged values
	latency histogram    // empty at full speed
}

// newLoad starts the schedule of a load.
func newLoad(values [][]byte, rate int) *load {
	return &load{values: values, rate: rate, start: time.Now()}
}

// dueAt returns the time at which record n should be sent. Latency counts from then. If it counted from the real time
// of sending, a stall that blocks the client would not show in the records that it holds up.
func (l *load) dueAt(n int) time.Time {
	return l.start.Add(time.Duration(n) * time.Second / time.Duration(l.rate))
}

// sendWhile sends records as long as more allows, and then waits for their acknowledgements.
func (l *load) sendWhile(ctx context.Context, to sender, more func(sent int) bool) error {
	keys := make([][]byte, 1000)
	for i := range keys {
		keys[i] = []byte(strconv.Itoa(i))
	}

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	acknowledged := func(err error) {
		if err != nil {
			fail(err)
			return
		}
		l.stored.Add(int64(len(l.values[0])))
	}

	for n := 0; ctx.Err() == nil && more(n); n++ {
		done := acknowledged
		if l.rate > 0 {
			due := l.dueAt(n)
			if wait := time.Until(due); wait > 0 {
				// Waking up for every record would take processor time from the server.
				time.Sleep(max(wait, time.Millisecond))
			}
			done = func(err error) {
				l.latency.add(time.Since(due))
				acknowledged(err)
			}
		}
		to.send(ctx, keys[n%len(keys)], l.values[n%len(l.values)], done)
	}
	return errors.Join(to.flush(ctx), context.Cause(ctx))
}

func (l *load) sendCount(ctx context.Context, to sender, records int) error {
	return l.sendWhile(ctx, to, func(sent int) bool { return sent < records })
}

// sendFor sends the records that are due within d. If the server falls behind, it gives up a second after d, and counts
// each unsent record with the time that it has waited so far.
func (l *load) sendFor(ctx context.Context, to sender, d time.Duration) error {
	records, firstUnsent := int(d.Seconds()*float64(l.rate)), 0
	err := l.sendWhile(ctx, to, func(sent int) bool {
		firstUnsent = sent
		return sent < records && time.Since(l.start) < d+time.Second
	})

	now := time.Now()
	for n := firstUnsent; n < records; n++ {
		l.latency.add(now.Sub(l.dueAt(n)))
	}
	return err
}

// mibPerSecond returns the rate from the start of the load until now.
func (l *load) mibPerSecond() float64 {
	return inMiB(l.stored.Load()) / time.Since(l.start).Seconds()
}

// connect stores a few records, so that a measurement does not include the client's first requests.
func connect(ctx context.Context, to sender, values [][]byte) error {
	return newLoad(values, 0).sendCount(ctx, to, 100)
}

// measureRead runs read until it ends, but for at most d, and returns the MiB per second that it counted.
func measureRead(
	ctx context.Context, d time.Duration, read func(context.Context, *atomic.Int64) error,
) (float64, error) {
	reading, cancel := context.WithTimeout(ctx, d)
	defer cancel()

	var bytes atomic.Int64
	start := time.Now()
	if err := read(reading, &bytes); err != nil && reading.Err() == nil {
		return 0, err
	}
	return inMiB(bytes.Load()) / time.Since(start).Seconds(), ctx.Err()
}

// inParallel runs n calls of work at once. The first error cancels the others.
func inParallel(ctx context.Context, n int, work func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for i := range n {
		group.Go(func() error { return work(ctx, i) })
	}
	return group.Wait()
}
