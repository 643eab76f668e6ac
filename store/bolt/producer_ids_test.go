package bolt_test

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"strings"
	"sync"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// TestProducerIDs checks that no id is issued twice, nor any whose owner is unknown due to damage. When all ids are
// used up, there is an error.
func TestProducerIDs(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)

	// After a restart, the engine skips a random number of blocks of ids, within these bounds.
	const minGap, maxGap = 1 << 20, 1<<20 + 1<<23
	// Ids end with the largest integer that JavaScript represents exactly.
	const lastID = 1<<53 - 1

	expectNextID := func(want int64) {
		t.Helper()
		if got := r.newPID(); got != want {
			t.Errorf("id %d, want %d", got, want)
		}
	}

	expectNextID(0)
	r.expectRefused(idempotent(p, 1, 0, 0, 1), store.CodeUnknownProducerID)

	var first int64 // the first id of the newest block
	for _, stop := range []func(){r.close, r.crash} {
		r.restart(stop)
		id := r.newPID()
		if blocks := (id - first) / store.ProducerBlockSize; blocks <= minGap || blocks > maxGap {
			t.Errorf("after a restart, id %d follows %d, want a jump of %d to %d blocks", id, first, minGap, maxGap)
		}
		first = id
		expectNextID(first + 1)
	}

	// Extend the newest block on disk, so that only two ids are left after it.
	r.close()
	r.editFile(func(tx *bbolt.Tx) error {
		owners := tx.Bucket([]byte("owners"))
		key, value := owners.Cursor().Last()
		row := string(value[:len(value)-crc32.Size]) // without its checksum
		row = strings.Replace(row, fmt.Sprint(`"end":`, first+store.ProducerBlockSize), fmt.Sprint(`"end":`, int64(lastID-1)), 1)
		return owners.Put(bytes.Clone(key), sealed(string(key), []byte(row)))
	})

	r.open()
	expectNextID(lastID - 1)
	expectNextID(lastID)

	for range 2 {
		if _, err := r.InitProducer(ctx, ""); store.CodeOf(err) != store.CodeProducersExhausted {
			t.Errorf("InitProducer after the last id = %v, want producers-exhausted", err)
		}
		r.restart(r.close)
	}
}

// TestProducerIDsWhileClosing checks that an id that was issued while the store was closing is not issued again.
func TestProducerIDsWhileClosing(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	var issued sync.Map
	for range 100 {
		r.newPID()
		var all sync.WaitGroup
		for range 200 {
			all.Go(func() {
				for {
					p, err := r.InitProducer(ctx, "")
					if err != nil {
						return
					}
					if _, twice := issued.LoadOrStore(p.ID, true); twice {
						t.Errorf("id %d was issued twice", p.ID)
						return
					}
				}
			})
		}

		r.close()
		all.Wait()
		r.open()
	}
}
