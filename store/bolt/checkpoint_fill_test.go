package bolt_test

import (
	"fmt"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

func TestCheckpointsLeaveNoAlmostEmptyPages(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ rounds, firstBatchBytes, wantPercent int }{
		"slow partitions":             {rounds: 100, firstBatchBytes: 300, wantPercent: 50},
		"a fast one beside slow ones": {rounds: 5, firstBatchBytes: 900 << 10, wantPercent: 90},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, bolt.Options{})
			appends := []store.Append{plain(r.createTopic("first", nil), c.firstBatchBytes)}
			for i := range 23 {
				appends = append(appends, plain(r.createTopic(fmt.Sprint("t", i), nil), 300))
			}

			for range c.rounds {
				_, err := r.commit(appends...)
				r.succeed(err)
				r.succeed(r.Checkpoint())
			}

			r.succeed(r.View(func(tx *bbolt.Tx) error {
				pages := row.InBatches.Of(tx).Stats()
				if got := 100 * pages.LeafInuse / pages.LeafAlloc; got < c.wantPercent {
					t.Errorf("the pages are %d%% full, want at least %d%%", got, c.wantPercent)
				}
				return nil
			}))
		})
	}
}
