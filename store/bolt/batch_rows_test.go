package bolt_test

import (
	"errors"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestBatchSizesAroundTheRowLimit checks that batches that just fit into a row, or just do not, can be read from
// memory, from the file and after a kill. The space of deleted ones is reused.
func TestBatchSizesAroundTheRowLimit(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", func(c *store.Config) { c.SegmentBytes = 1 << 20 })

	// A batch that is longer than this is split over several rows. See FORMAT.md.
	const rowLen = 8152
	for _, boundary := range []int{rowLen, 2 * rowLen, 5 * rowLen, 64 * rowLen} {
		overhead := len(plain(p, boundary).Batch.Bytes) - boundary
		for batchLen := boundary - 10; batchLen <= boundary+10; batchLen++ {
			r.mustAppend(plain(p, batchLen-overhead))
		}
	}
	for size := range 13 { // the smallest batches
		r.mustAppend(plain(p, size))
	}

	r.expect()
	r.restart(r.crash)
	r.restart(r.close)

	// Each call appends about 24 MB, and deletes them.
	writeAndDelete := func() {
		for i := range 60 {
			r.mustAppend(plain(p, (i%7+1)*100_000))
		}
		if _, err := r.Trim(ctx, p, r.bounds(p).HighWatermark); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(r.Checkpoint(), r.Checkpoint()); err != nil {
			t.Fatal(err)
		}
	}

	// After two rounds, the file has the space that a round needs. Later ones may add at most half a round.
	writeAndDelete()
	writeAndDelete()
	before := r.Stats().StoreBytes

	for range 5 {
		writeAndDelete()
	}
	if grown := r.Stats().StoreBytes - before; grown > 12<<20 {
		t.Errorf("writing and deleting 24 MB five times grew the store by %d bytes, want at most 12 MiB", grown)
	}
}
