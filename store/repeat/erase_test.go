package repeat_test

import (
	"testing"

	"github.com/oncelog/oncelog/store"
)

func (r *rig) erase(offsets ...int64) {
	r.t.Helper()
	if _, err := r.inner.Erase(r.t.Context(), store.Erasure{Partition: partition, Offsets: offsets}); err != nil {
		r.t.Fatal(err)
	}
}

// A batch with a hole is gone, so anything with its old sequences is a duplicate. Whole batches are still compared.
func TestOldSequencesWithHoles(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.pid()
	for seq := int64(0); seq < 36; seq += 3 {
		r.stored(of(id, 0, seq, records(seq, seq+3, -1)))
	}

	r.erase(0, 4, 8, 9, 10, 11)
	for seq := int64(0); seq < 12; seq += 3 {
		r.is(of(id, 0, seq, records(seq, seq+3, -1)), -1)
		r.is(of(id, 0, seq, records(seq, seq+3, seq+1)), -1)
	}

	r.is(of(id, 0, 12, records(12, 15, -1)), -1)
	r.is(of(id, 0, 12, records(12, 15, 13)), 12)
	for offset := int64(12); offset < 36; offset++ { // so that a read returns nothing at all
		r.erase(offset)
	}
	r.is(of(id, 0, 12, records(12, 15, 13)), -1)
}

// While the digest of a batch with a hole is remembered, only the same bytes are a duplicate.
func TestRewrittenJSONWithHoles(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.pid()
	original, rewritten := jsonBatch(`{"a":1}`, `{"a":1}`), jsonBatch(`{"a": 1}`, `{"a":1}`)
	r.stored(of(id, 0, 0, original))
	r.stored(of(id, 0, 2, original))
	r.erase(0, 1)
	r.is(of(id, 0, 0, rewritten), 0)

	for _, a := range []store.Append{of(id, 0, 0, original), of(id, 0, 2, rewritten)} {
		if ack, err := r.commit(a); err != nil || !ack.Duplicate {
			t.Errorf("sequence %d: %+v, %v", a.Producer.BaseSeq, ack, err)
		}
	}

	r.erase(3)
	r.is(of(id, 0, 2, rewritten), 2)
}
