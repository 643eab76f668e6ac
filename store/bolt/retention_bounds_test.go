package bolt_test

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/storetest"
)

// noteLargestBuckets raises each entry of largest to the current size of its bucket's rows.
func (r *rig) noteLargestBuckets(largest *[row.Buckets]int) {
	r.t.Helper()
	for b := range row.Buckets {
		size := 0
		r.succeed(r.View(func(tx *bbolt.Tx) error {
			return b.Each(tx, func(k, v []byte) error {
				size += len(k) + len(v)
				return nil
			})
		}))
		largest[b] = max(largest[b], size)
	}
}

func TestNoBucketGrowsThroughTurnsOfRetention(t *testing.T) {
	t.Parallel()
	const segmentsPerTurn, turnsPerHalf = 20, 4
	clock := storetest.NewClock()
	options := bolt.Options{Now: clock.Now, MaxTombstones: 10}
	r := newRig(t, bolt.WithPackingCheckpoints(bolt.WithSliceKeys(options, 4)))
	p := r.createTopic("t", func(c *store.Config) {
		c.SegmentMs = time.Minute.Milliseconds()
		c.RetentionMs = segmentsPerTurn * c.SegmentMs
		c.ProducerExpiryMs = 5 * c.SegmentMs
		c.IdempotencyMs = 5 * c.SegmentMs
	})
	steady := r.newPID()

	var halves [2][row.Buckets]int
	for segment := range int64(2 * turnsPerHalf * segmentsPerTurn) {
		r.mustAppend(idempotent(p, steady, 0, 10*segment, 10))
		erased := r.mustAppend(idempotent(p, r.newPID(), 0, 0, 1))
		for i := range 5 {
			r.appendKeyed(p, fmt.Sprint(segment, "/", i))
		}
		_, err := r.Erase(ctx, store.Erasure{Partition: p, Offsets: []int64{erased}})
		r.succeed(err)
		position := store.PositionCommit{Partition: p, Consumer: "c", NextOffset: erased}
		position.Generation = leaseOf(t, r.Store, p).Generation
		_, err = r.Commit(ctx, store.Unit{Positions: []store.PositionCommit{position}})
		r.succeed(err)

		clock.Add(time.Minute)
		r.succeed(r.Sweep(ctx))
		r.succeed(r.Checkpoint())
		if segment%5 == 0 {
			r.succeed(r.TendKeys())
			r.succeed(r.Tidy(ctx))
			r.noteLargestBuckets(&halves[segment/(turnsPerHalf*segmentsPerTurn)])
		}
	}

	for b := range row.Buckets {
		// A leak would double the size. Numbers that get more digits explain a little growth.
		if first, second := halves[0][b], halves[1][b]; second > first+first/3 {
			t.Errorf("bucket %s grew from %d to %d bytes, want at most a third more", b, first, second)
		}
	}
}

func TestLargeDeletionWritesLessThanItDeletes(t *testing.T) {
	t.Parallel()
	const total, bytesPerFreelistByte = int64(500 << 30), 4096
	var written int64
	for deleted := int64(0); deleted < total; {
		deleted += bolt.DeletionStepBytes(int(deleted / bytesPerFreelistByte))
		written += deleted / bytesPerFreelistByte
	}
	if written > total/4 {
		t.Errorf("deleting %d GiB writes %d GiB of freelists, want at most a quarter of that", total>>30, written>>30)
	}
}
