package repeat_test

import (
	"testing"

	"github.com/oncelog/oncelog/store"
)

func (f *fixture) erase(offsets ...int64) {
	f.t.Helper()
	if _, err := f.inner.Erase(f.t.Context(), store.Erasure{Partition: partition, Offsets: offsets}); err != nil {
		f.t.Fatal(err)
	}
}

// A batch with an erased record cannot be compared, so anything with its old sequences is a duplicate. Intact batches
// are still compared.
func TestOldSequencesWithHoles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.newProducerID()
	for seq := int64(0); seq < 36; seq += 3 {
		f.mustStore(producerAppend(id, 0, seq, sequenceRecords(seq, seq+3, noChange)))
	}

	f.erase(0, 4, 8, 9, 10, 11)
	for seq := int64(0); seq < 12; seq += 3 {
		f.wantRepeat(producerAppend(id, 0, seq, sequenceRecords(seq, seq+3, noChange)), asDuplicate)
		f.wantRepeat(producerAppend(id, 0, seq, sequenceRecords(seq, seq+3, seq+1)), asDuplicate)
	}

	f.wantRepeat(producerAppend(id, 0, 12, sequenceRecords(12, 15, noChange)), asDuplicate)
	f.wantRepeat(producerAppend(id, 0, 12, sequenceRecords(12, 15, 13)), 12)
	for offset := int64(12); offset < 36; offset++ { // so that a read returns nothing at all
		f.erase(offset)
	}
	f.wantRepeat(producerAppend(id, 0, 12, sequenceRecords(12, 15, 13)), asDuplicate)
}

// While the digest of a batch with a hole is remembered, only the same bytes are a duplicate.
func TestRewrittenJSONWithHoles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.newProducerID()
	original, rewritten := jsonBatch(`{"a":1}`, `{"a":1}`), jsonBatch(`{"a": 1}`, `{"a":1}`)
	f.mustStore(producerAppend(id, 0, 0, original))
	f.mustStore(producerAppend(id, 0, 2, original))
	f.erase(0, 1)
	f.wantRepeat(producerAppend(id, 0, 0, rewritten), 0)

	for _, a := range []store.Append{producerAppend(id, 0, 0, original), producerAppend(id, 0, 2, rewritten)} {
		if ack, err := f.commit(a); err != nil || !ack.Duplicate {
			t.Errorf("sequence %d: got %+v, %v; want a duplicate", a.Producer.BaseSeq, ack, err)
		}
	}

	f.erase(3)
	f.wantRepeat(producerAppend(id, 0, 2, rewritten), 2)
}
