package bolt_test

import (
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// TestStateOutlivesRecords checks that the state of producers stays when their records are deleted.
func TestStateOutlivesRecords(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	pid := r.writeHistory(p) // its last batch has the sequence number 4
	if _, err := r.Trim(ctx, p, r.bounds(p).HighWatermark); err != nil {
		t.Fatal(err)
	}

	for _, end := range []func(){r.crash, r.close} {
		r.restart(end)
		r.expectDuplicate(idempotent(p, pid, 0, 4, 1))
		r.expectRefused(idempotent(p, pid, 0, 6, 1), store.CodeOutOfOrderSequence)
	}

	r.close()
	r.editFile(func(tx *bbolt.Tx) error {
		if k, _ := tx.Bucket([]byte("batches")).Cursor().First(); k != nil {
			t.Errorf("the file still has batch %x, want none", k)
		}
		return nil
	})

	r.open()
	r.mustAppend(idempotent(p, pid, 0, 5, 1))
}
