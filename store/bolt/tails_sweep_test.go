package bolt_test

import (
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// writeTailsBehindAQuietOne creates the topic "busy", and returns appends that make its tails large enough for a flush.
func (r *rig) writeTailsBehindAQuietOne(partitions int) []store.Append {
	r.t.Helper()
	r.keepObsoleteTailRows()

	appends := r.createPartitions("busy", partitions)
	for i := range appends {
		appends[i] = plain(appends[i].Partition, flushBytes*2/3)
	}
	r.appendAndCheckpoint(appends...)
	return appends
}

func (r *rig) expectSwept(want bool) {
	r.t.Helper()
	if st := r.Tails(); (st.ObsoleteRows == 0) != want || st.Tails != 1 {
		r.t.Errorf("the tails are %+v, want only the quiet one, and obsolete rows swept: %t", st, want)
	}
}

func TestQuietPartitionDoesNotKeepObsoleteTailRows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		partitions int
		maxBytes   int64
		wantSwept  bool
	}{
		"little is obsolete":  {partitions: 4},
		"most is obsolete":    {partitions: 40, wantSwept: true},
		"near the size limit": {partitions: 4, maxBytes: 30 << 20, wantSwept: true},
	} {
		t.Run(name, func(t *testing.T) {
			options := withTails
			options.MaxBytes = c.maxBytes
			r := newRig(t, options)
			r.appendAndCheckpoint(r.writeTailsBehindAQuietOne(c.partitions)...)
			r.succeed(r.Checkpoint())

			r.expectSwept(c.wantSwept)
			r.restart(r.crash)
		})
	}
}

func TestMaintenanceSweepsTheTailsOfAnIdleStore(t *testing.T) {
	t.Parallel()
	r := newRig(t, withTails)
	r.appendAndCheckpoint(r.writeTailsBehindAQuietOne(40)...)
	r.expectSwept(false)

	r.succeed(r.Sweep(ctx))
	r.expectSwept(true)
}

// The search for these rows releases its lock after every 4,096. They are too small to be swept for their size.
func TestThousandsOfDeletedTailsAreAllSwept(t *testing.T) {
	t.Parallel()
	r := newRig(t, withTails)
	r.keepObsoleteTailRows()

	appends := r.createPartitions("t", store.MaxAppends)
	for r.Tails().Rows < 4200 {
		r.appendAndCheckpoint(appends...)
	}

	r.succeed(r.DeleteTopic(ctx, "t"))
	r.tidy()
	r.expectRowCount(row.InTails, 1)
}
