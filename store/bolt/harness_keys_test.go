package bolt_test

import (
	"strconv"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// appendKeyed stores a record with a key, and reports whether it was there already.
func (r *rig) appendKeyed(p store.Partition, key string) (repeat bool) {
	r.t.Helper()
	acks, err := r.Commit(ctx, store.Unit{
		Key: &store.Key{Text: key}, Appends: []store.Append{{Partition: p, Batch: storetest.Texts(key)}},
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return acks[0].Duplicate
}

// awaitNewSlice waits until a slice of keys has been written.
func (r *rig) awaitNewSlice() {
	r.t.Helper()
	for _, before := r.KeysInMemory(); ; {
		if err := r.Checkpoint(); err != nil {
			r.t.Fatal(err)
		}
		if _, n := r.KeysInMemory(); n > before {
			return
		}
	}
}

// numberedRecords returns a unit of records whose keys are the numbers from one up to another.
func numberedRecords(p store.Partition, from, to int) store.Unit {
	keys := &store.RecordKeys{Texts: make([]string, 0, to-from)}
	var b batch.Builder
	for n := from; n < to; n++ {
		keys.Texts = append(keys.Texts, strconv.Itoa(n))
		b.Add(&batch.Record{Timestamp: batch.NoTimestamp, Value: []byte("x")})
	}
	return store.Unit{RecordKeys: keys, Appends: []store.Append{{Partition: p, Batch: b.Encode()}}}
}

// appendWithIdempotencyKeys commits numberedRecords, and returns how many were left out.
func (r *rig) appendWithIdempotencyKeys(p store.Partition, from, to int) (known int) {
	r.t.Helper()
	acks, err := r.Commit(ctx, numberedRecords(p, from, to))
	if err != nil {
		r.t.Fatal(err)
	}
	return int(acks[0].DuplicateRecords)
}

// expectKeysKnown expects the keys from one number up to another to be known.
func (r *rig) expectKeysKnown(p store.Partition, from, to int) {
	r.t.Helper()
	if known := r.appendWithIdempotencyKeys(p, from, to); known != to-from {
		r.t.Errorf("%d of the keys from %d to %d of %s are known, want all", known, from, to, p.Topic)
	}
}

func (r *rig) maintainKeys() {
	r.t.Helper()
	if err := r.TendKeys(); err != nil {
		r.t.Fatal(err)
	}
}

// perSlice is how many idempotency keys of records become a slice in these tests.
const perSlice = 50

func smallSlices(o bolt.Options) bolt.Options { return bolt.WithSliceKeys(o, perSlice/2) }

// flushSlices stores the keys of count slices, beginning with slice number first, and flushes each. Nothing is merged.
func (r *rig) flushSlices(p store.Partition, first, count int) {
	r.t.Helper()
	for n := first; n < first+count; n++ {
		r.appendWithIdempotencyKeys(p, n*perSlice, (n+1)*perSlice)
		r.awaitNewSlice()
	}
}
