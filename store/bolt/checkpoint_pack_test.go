package bolt_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// expectRows takes a checkpoint, and compares the rows of all records: "P3" is a pack at offset 3, and "O3" a batch.
func (r *rig) expectRows(want string) {
	r.t.Helper()
	r.succeed(r.Checkpoint())

	var rows []string
	r.succeed(r.View(func(tx *bbolt.Tx) error {
		return row.InBatches.Each(tx, func(k, v []byte) error {
			if len(k) == row.OffsetKeyLen {
				rows = append(rows, fmt.Sprintf("%c%d", v[0], row.OffsetOf(k)))
			}
			return nil
		})
	}))
	if got := strings.Join(rows, " "); got != want {
		r.t.Fatalf("the file has the rows %s, want %s", got, want)
	}
}

func TestCheckpointPacksEndAtSegmentsAndLargeBatches(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.WithPackingCheckpoints(bolt.Options{}))
	p := r.createTopic("t", nil)
	for _, size := range []int{1000, 1000, 300 << 10, 1000, 1000} {
		r.mustAppend(plain(p, size))
	}
	_, err := r.Roll(ctx, p)
	r.succeed(err)
	r.mustAppend(plain(p, 1000))
	r.ledger("random", 1000, 1<<20).add(2, 10)

	r.expectRows("P0 P2 P3 P5 O0 O10")
	r.expect()

	_, err = r.Trim(ctx, p, 5)
	r.succeed(err)
	r.tidy()
	r.expectRows("P5 O0 O10")
	r.restart(r.crash)
}

// Retention deletes whole rows, so a pack that spanned a roll would take live records with it.
func TestCheckpointPacksEndAtEachOfSeveralRolls(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.WithPackingCheckpoints(bolt.Options{}))
	p := r.createTopic("t", nil)
	r.mustAppend(plain(p, 1000))
	r.succeed(r.Checkpoint()) // so that the next checkpoint begins inside a segment
	for range 4 {
		r.mustAppend(plain(p, 1000))
		r.mustAppend(plain(p, 1000))
		_, err := r.Roll(ctx, p)
		r.succeed(err)
	}

	r.expectRows("P0 P1 P3 P5 P7")

	for _, before := range []int64{3, 5, 7} {
		_, err := r.Trim(ctx, p, before)
		r.succeed(err)
		r.tidy()
		r.restart(r.crash) // which also empties the cache of packs
	}
	r.expectRows("P7")
}

// Nothing would delete such a row again, so trimmed records would stay on the disk forever.
func TestRewriteDoesNotBringBackADeletedSegment(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.WithPackingCheckpoints(bolt.Options{}))
	p := r.createTopic("t", nil)
	r.mustAppend(plain(p, 1000))
	r.expectRows("P0")
	r.succeed(r.RewriteFirstPack(func() {}))
	r.expectRows("P0")

	r.succeed(r.RewriteFirstPack(func() {
		_, err := r.Trim(ctx, p, 1)
		r.succeed(err)
		r.expectRows("")
	}))

	r.expectRows("")
}

func TestCheckpointsLeaveBurstsAndTricklesToTidying(t *testing.T) {
	t.Parallel()
	var seconds atomic.Int64
	r := newRig(t, bolt.Options{})
	r.close()
	r.opts = bolt.WithRoundEvery(bolt.Options{
		RetentionInterval: time.Hour,
		Steady:            func() time.Duration { return time.Duration(seconds.Load()) * time.Second },
	}, time.Hour)
	r.open()
	p := r.createTopic("t", nil)
	appendTwo := func(size int, duration int64) {
		r.mustAppend(plain(p, size))
		r.mustAppend(plain(p, size))
		seconds.Add(duration)
	}

	appendTwo(100<<10, 1)
	r.expectRows("P0")
	appendTwo(100<<10, 0)
	r.expectRows("P0 O2 O3")
	appendTwo(1000, 1)
	r.expectRows("P0 O2 O3 O4 O5")
	appendTwo(100<<10, 1)
	r.expectRows("P0 O2 O3 O4 O5 P6")

	r.restart(r.close)
	r.tidy()
	r.expectRows("P0 P2 P6")
	r.expect()
}

func TestWaitForACheckpointShowsWhileItLasts(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	a := plain(r.createTopic("t", nil), 1<<20-1000)
	finish := r.BeginCheckpoint()
	for range 32 {
		r.mustAppend(a)
	}
	if waited := r.Stats().CheckpointWait; waited != 0 {
		t.Errorf("appends waited for %v, want no wait while there is space", waited)
	}

	r.mustAppend(a)
	r.waitUntil("the wait shows", func() bool { return r.Stats().CheckpointWait > 0 })
	r.succeed(finish())

	r.mustAppend(plain(store.Partition{Topic: "t"}, 1))
	if before, after := r.Stats().CheckpointWait, r.Stats().CheckpointWait; after != before {
		t.Errorf("the wait grew from %v to %v after the checkpoint, want no change", before, after)
	}
}
