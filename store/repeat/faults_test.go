package repeat_test

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/repeat"
	"github.com/oncelog/oncelog/store/storetest"
)

// interruptedStore runs an event once, before one of the calls that a comparison makes. If the event returns an error,
// that call fails with it.
type interruptedStore struct {
	*bolt.Store
	callsBefore int
	event       func() error
}

func (s *interruptedStore) beforeCall() error {
	s.callsBefore--
	if s.callsBefore != -1 {
		return nil
	}
	return s.event()
}

func (s *interruptedStore) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	if err := s.beforeCall(); err != nil {
		return nil, err
	}
	return s.Store.Commit(ctx, u)
}

func (s *interruptedStore) CommitEach(ctx context.Context, units []store.Unit) ([]store.Result, error) {
	return storetest.CommitOneByOne(ctx, s, units)
}

func (s *interruptedStore) Bounds(ctx context.Context, p store.Partition) (store.Bounds, error) {
	if err := s.beforeCall(); err != nil {
		return store.Bounds{}, err
	}
	return s.Store.Bounds(ctx, p)
}

func (s *interruptedStore) Read(ctx context.Context, r store.Read) (store.Records, error) {
	if err := s.beforeCall(); err != nil {
		return store.Records{}, err
	}
	return s.Store.Read(ctx, r)
}

func (s *interruptedStore) Headers(ctx context.Context, p store.Partition, offset int64, limit int) ([]store.BatchHeader, error) {
	if err := s.beforeCall(); err != nil {
		return nil, err
	}
	return s.Store.Headers(ctx, p, offset, limit)
}

func (s *interruptedStore) PartitionProducer(ctx context.Context, p store.Partition, id int64) (store.ProducerState, error) {
	if err := s.beforeCall(); err != nil {
		return store.ProducerState{}, err
	}
	return s.Store.PartitionProducer(ctx, p, id)
}

// interruptEachCall commits a unit again and again. Each time, the event precedes a later call to the engine.
// prepare returns the unit and the event, and check gets the code of the result.
func interruptEachCall(t *testing.T, prepare func(*fixture) (store.Unit, func() error), check func(call int, code store.Code)) {
	t.Helper()
	for call := 0; ; call++ {
		f := newFixture(t)
		unit, event := prepare(f)
		inner := &interruptedStore{Store: f.inner, callsBefore: call, event: event}
		_, err := repeat.New(inner).Commit(t.Context(), unit)
		if inner.callsBefore >= 0 {
			return // the commit has made fewer calls
		}

		check(call, store.CodeOf(err))
	}
}

// A comparison that could not be made proves neither a duplicate nor a reused sequence or key.
func TestFailedCallsAreReported(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"recent sequence", "old sequence", "key"} {
		prepare := func(f *fixture) (store.Unit, func() error) {
			id := f.newProducerID()
			unit := func(b batch.Batch) store.Unit {
				if way == "key" {
					return keyedUnit("k", b)
				}
				return store.Unit{Appends: []store.Append{producerAppend(id, 0, 0, b)}}
			}

			f.mustCommit(unit(jsonBatch("1")))
			if way == "old sequence" {
				f.makeOld(id, 1)
			}
			return unit(jsonBatch("1.0")), func() error { return errors.New("the disk has failed") }
		}

		interruptEachCall(t, prepare, func(call int, code store.Code) {
			if code != store.CodeInternal {
				t.Errorf("%s, with a failure of call %d: got the code %q, want that failure", way, call, code)
			}
		})
	}
}

// A batch with an old sequence and other records must not be acknowledged, whatever happens during its comparison.
func TestChangesDuringAComparison(t *testing.T) {
	t.Parallel()
	const sequence = 9
	for name, c := range map[string]struct {
		event   func(f *fixture, id int64)
		refusal store.Code // if the event comes first
	}{
		"earlier records are trimmed": {
			event: func(f *fixture, _ int64) { f.trim(sequence) },
		},
		"the producer begins a new epoch": {
			event: func(f *fixture, id int64) {
				for seq := range int64(sequence + 1) { // the last one has the records of the refused batch
					f.mustStore(producerAppend(id, 1, seq, sequenceRecords(seq, seq+1, sequence)))
				}
			},
			refusal: store.CodeProducerFenced,
		},
		"the producer expires": {
			event: func(f *fixture, id int64) {
				if err := f.inner.ExpireProducer(t.Context(), partition, id); err != nil {
					t.Fatal(err)
				}
			},
			refusal: store.CodeProducerExpired,
		},
	} {
		prepare := func(f *fixture) (store.Unit, func() error) {
			id := f.newProducerID()
			for seq := range int64(sequence + 1) {
				f.mustStore(producerAppend(id, 0, seq, sequenceRecords(seq, seq+1, noChange)))
			}
			f.makeOld(id, sequence+1)

			other := producerAppend(id, 0, sequence, sequenceRecords(sequence, sequence+1, sequence))
			return store.Unit{Appends: []store.Append{other}}, func() error { c.event(f, id); return nil }
		}

		interruptEachCall(t, prepare, func(call int, code store.Code) {
			want := []store.Code{store.CodeSequenceReused, store.CodeCommitTimeout}
			if call == 0 {
				want = []store.Code{cmp.Or(c.refusal, store.CodeSequenceReused)}
			}
			if !slices.Contains(want, code) {
				t.Errorf("%s before call %d: got the code %q, want one of %q", name, call, code, want)
			}
		})
	}
}

// A search must also end if the part of the log at which it has paused is trimmed before the client resends.
func TestSearchResumesAfterATrim(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id, other := f.newProducerID(), f.newProducerID()
	for seq := range int64(100) {
		f.mustStore(producerAppend(other, 0, seq, jsonBatch("1")))
	}
	original := f.mustStore(producerAppend(id, 0, 0, jsonBatch("1")))
	f.makeOld(id, 1)

	f.SetReadBudget(1)
	different := producerAppend(id, 0, 0, jsonBatch("2"))
	if ack, err := f.commit(different); store.CodeOf(err) != store.CodeCommitTimeout {
		t.Fatalf("the first request got %+v, %v; want commit-timeout", ack, err)
	}

	f.trim(original - 1)
	f.wantRepeat(different, original)
}

// If the key is forgotten between the refusal and the lookup of its original, that lookup stores the write. The client
// must then get its acknowledgement, and not the refusal.
func TestKeyIsForgottenBeforeTheLookup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.mustCommit(keyedUnit("k", jsonBatch("1")))
	f.Engine = repeat.New(&interruptedStore{Store: f.inner, callsBefore: 1, event: func() error {
		errDelete := f.inner.DeleteTopic(t.Context(), partition.Topic)
		_, errCreate := f.inner.CreateTopic(t.Context(), partition.Topic, 1, store.DefaultConfig())
		return errors.Join(errDelete, errCreate)
	}})

	f.mustCommit(keyedUnit("k", jsonBatch("2")))
}

// storeWithoutDigests reads batches as an engine does that has not kept their digests.
type storeWithoutDigests struct{ *bolt.Store }

func (s storeWithoutDigests) Read(ctx context.Context, r store.Read) (store.Records, error) {
	records, err := s.Store.Read(ctx, r)
	for i := range records.Batches {
		clear(records.Batches[i].Digest[:])
	}
	return records, err
}

func TestRecordsAreComparedIfTheStoredDigestIsUnknown(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.Engine = repeat.New(storeWithoutDigests{f.inner})
	id := f.newProducerID()
	f.mustStore(producerAppend(id, 0, 0, jsonBatch("1")))
	f.makeOld(id, 1)

	f.wantRepeat(producerAppend(id, 0, 0, jsonBatch("1")), asDuplicate)
	f.wantRepeat(producerAppend(id, 0, 0, jsonBatch("2")), 0)
}
