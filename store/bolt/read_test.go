package bolt_test

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestReadersBesideCheckpoints checks that while batches move from memory to the file and old ones are trimmed, each
// read finds all records from its offset on, without a gap.
func TestReadersBesideCheckpoints(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", func(c *store.Config) { c.SegmentBytes = 8 << 10 })
	count := testrun.Size(750, 3000)

	var over atomic.Bool
	var work errgroup.Group
	work.Go(func() error { // the value of a record is its offset
		defer over.Store(true)
		for next := 0; next < count; {
			n := 1 + next%5
			values := make([]string, n)
			for i := range values {
				values[i] = fmt.Sprintf("%0*d", 10+next%300, next+i)
			}
			if _, err := r.Commit(ctx, store.Unit{Appends: []store.Append{{
				Partition: p, Batch: storetest.Texts(values...),
			}}}); err != nil {
				return err
			}
			next += n
		}

		return nil
	})

	work.Go(func() error {
		for !over.Load() {
			if err := r.Checkpoint(); err != nil {
				return err
			}
			b, err := r.Bounds(ctx, p)
			if err == nil {
				_, err = r.Trim(ctx, p, b.Earliest+(b.HighWatermark-b.Earliest)/4)
			}
			if err != nil {
				return err
			}
		}

		return nil
	})

	var reads, trimmed atomic.Int64
	for range 3 {
		work.Go(func() error {
			for !over.Load() {
				b, err := r.Bounds(ctx, p)
				if err != nil {
					return err
				}
				offset := b.Earliest + rand.Int64N(b.HighWatermark-b.Earliest+1)
				err = readFrom(r.Store, p, offset, b.HighWatermark)
				if store.CodeOf(err) == store.CodeRecordsTrimmed {
					trimmed.Add(1)
				} else if err != nil {
					return fmt.Errorf("read at %d of %+v: %w", offset, b, err)
				}
				reads.Add(1)
			}

			return nil
		})
	}

	if err := work.Wait(); err != nil {
		t.Error(err)
	}
	t.Logf("%d reads, %d of them of what had just been trimmed", reads.Load(), trimmed.Load())
}

// readFrom reads up to an offset. The value of each record must be its offset.
func readFrom(s *bolt.Store, p store.Partition, offset, to int64) error {
	for offset < to {
		got, err := s.Read(ctx, store.Read{Partition: p, Offset: offset, MaxRecords: 50, MaxBytes: 1 << 20})
		if err != nil {
			return err
		}

		for i, b := range got.Batches {
			if i == 0 && b.BaseOffset > offset || i > 0 && b.BaseOffset != offset {
				return fmt.Errorf("a batch at %d, want %d", b.BaseOffset, offset)
			}
			values, err := storetest.Values(b.Bytes)
			if err != nil {
				return err
			}

			for n, v := range values {
				if want := fmt.Sprintf("%0*d", len(v), b.BaseOffset+int64(n)); v != want {
					return fmt.Errorf("offset %d holds %q", b.BaseOffset+int64(n), v)
				}
			}
			offset = b.LastOffset + 1
		}
	}

	return nil
}
