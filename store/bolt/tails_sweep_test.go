package bolt_test

import (
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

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
			r.keepObsoleteTailRows()

			appends := r.createPartitions("busy", c.partitions)
			for i := range appends {
				appends[i] = plain(appends[i].Partition, flushBytes*2/3)
			}
			r.appendAndCheckpoint(appends...)
			r.appendAndCheckpoint(appends...)
			r.succeed(r.Checkpoint())

			if st := r.Tails(); (st.ObsoleteRows == 0) != c.wantSwept || st.Tails != 1 {
				t.Errorf("the tails are %+v, want only the quiet one, and obsolete rows swept: %t", st, c.wantSwept)
			}
			r.restart(r.crash)
		})
	}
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
