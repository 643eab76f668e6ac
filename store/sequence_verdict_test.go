package store_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

// arrival is the arrival time of all batches in the tests.
var arrival = time.Date(2026, 1, 2, 3, 4, 5, 678_000_000, time.UTC)

// attempt returns an attempt with epoch 3. Payloads differ in one byte.
func attempt(base int64, count int32, payload byte) sequence.Attempt {
	return sequence.Attempt{Epoch: 3, BaseSeq: base, Count: count, Digest: sequence.Digest{payload}}
}

// stateAfterSevenBatches returns the state after seven batches of two records, with the offsets 100, 110, …
func stateAfterSevenBatches() sequence.State {
	var s sequence.State
	for i := range int64(7) {
		s = s.Apply(attempt(2*i, 2, 1), 100+10*i, arrival.UnixMilli()+i)
	}
	return s
}

func TestAttempt(t *testing.T) {
	a := store.Append{
		Producer: &store.ProducerSeq{ID: 1, Epoch: 3, BaseSeq: 10},
		Batch:    batch.Batch{Count: 2, Digest: sequence.Digest{1}},
	}
	if got := a.Attempt(); got != attempt(10, 2, 1) {
		t.Errorf("Attempt = %+v, want %+v", got, attempt(10, 2, 1))
	}
}

func TestDuplicateAck(t *testing.T) {
	s := stateAfterSevenBatches()
	for name, c := range map[string]struct {
		attempt sequence.Attempt
		want    store.Ack
	}{
		"remembered": {attempt(4, 2, 1), store.Ack{
			BaseOffset: 120, LastOffset: 121, NextSeq: 6, AppendedAt: arrival.Add(2 * time.Millisecond), Duplicate: true,
		}},
		"forgotten": {attempt(0, 2, 1), store.Ack{
			BaseOffset: -1, LastOffset: -1, NextSeq: 2, Duplicate: true,
		}},
		"forgotten, no batch's range": {attempt(1, 4, 1), store.Ack{
			BaseOffset: -1, LastOffset: -1, NextSeq: 5, Duplicate: true,
		}},
	} {
		got := store.DuplicateAck(sequence.Check(&s, c.attempt), c.attempt)
		if d := cmp.Diff(c.want, got); d != "" {
			t.Errorf("%s: DuplicateAck (-want +got):\n%s", name, d)
		}
		if got.AppendedAt.Location() != time.UTC {
			t.Errorf("%s: the time is not in UTC", name)
		}
	}
}

func TestRefusal(t *testing.T) {
	live, empty := stateAfterSevenBatches(), sequence.State{}
	tombstone := live.Expire(arrival.UnixMilli())
	last, epoch := int64(13), int64(3)
	old, newer := attempt(14, 1, 1), attempt(14, 1, 1)
	old.Epoch, newer.Epoch = 2, 4
	bumped := live.Apply(sequence.Attempt{Epoch: 4, Count: 1}, 200, 0)
	claimed, successor := attempt(14, 1, 1), attempt(20, 1, 1)
	claimed.Named, claimed.Claimed = true, 9
	successor.Named, successor.Claimed, successor.Epoch = true, 9, 9

	for name, c := range map[string]struct {
		state   sequence.State
		attempt sequence.Attempt
		code    store.Code
		details []string
		want    store.SequenceError
	}{
		"reused": {
			live, attempt(4, 2, 9), store.CodeSequenceReused,
			[]string{"sequences 4 to 5 ", "offset 120 "},
			store.SequenceError{ReceivedSeq: 4, LastSeq: &last, CurrentEpoch: &epoch, OriginalOffset: 120},
		},
		"overlap": {
			live, attempt(13, 2, 1), store.CodeSequenceOverlap,
			[]string{"sequences 13 to 14 ", " is 14"},
			store.SequenceError{OriginalOffset: -1, ExpectedSeq: 14, ReceivedSeq: 13, LastSeq: &last, CurrentEpoch: &epoch},
		},
		"gap": {
			live, attempt(20, 2, 1), store.CodeOutOfOrderSequence,
			[]string{"sequence 20 ", " 6 ahead ", "expected 14;"},
			store.SequenceError{
				OriginalOffset: -1, Passing: true, ExpectedSeq: 14, ReceivedSeq: 20, LastSeq: &last, CurrentEpoch: &epoch,
			},
		},
		"gap of an unknown producer": {
			empty, attempt(20, 2, 1), store.CodeOutOfOrderSequence,
			[]string{" 20 ahead ", "expected 0;"},
			store.SequenceError{OriginalOffset: -1, Passing: true, ExpectedSeq: 0, ReceivedSeq: 20},
		},
		"higher epoch that goes on": {
			live, newer, store.CodeOutOfOrderSequence,
			[]string{"epoch 4 is new", "sequence 0, not 14"},
			store.SequenceError{
				OriginalOffset: -1, Passing: true, ExpectedSeq: 0, ReceivedSeq: 14, LastSeq: &last, CurrentEpoch: &epoch,
			},
		},
		"higher epoch that goes on after expiry": {
			tombstone, newer, store.CodeOutOfOrderSequence,
			[]string{"epoch 4 is new", "sequence 0, not 14"},
			store.SequenceError{
				OriginalOffset: -1, Passing: true, ExpectedSeq: 0, ReceivedSeq: 14, LastSeq: &last, CurrentEpoch: &epoch,
			},
		},
		"fenced": {
			live, old, store.CodeProducerFenced,
			[]string{"epoch 2 ", "epoch 3"},
			store.SequenceError{OriginalOffset: -1, ReceivedSeq: 14, LastSeq: &last, CurrentEpoch: &epoch},
		},
		"fenced, but stored": {
			bumped, attempt(12, 2, 1), store.CodeProducerFenced,
			[]string{"epoch 3 ", "epoch 4", "offset 160"},
			store.SequenceError{
				ReceivedSeq: 12, LastSeq: new(int64(0)), CurrentEpoch: new(int64(4)), OriginalOffset: 160,
				Outcome: sequence.Applied,
			},
		},
		"fenced by a claim": {
			live, claimed, store.CodeProducerFenced,
			[]string{"epoch 3 ", "epoch 9"},
			store.SequenceError{ReceivedSeq: 14, LastSeq: &last, CurrentEpoch: new(int64(9)), OriginalOffset: -1},
		},
		"gap after a claim": {
			live, successor, store.CodeOutOfOrderSequence,
			[]string{"sequence 20 ", " 6 ahead ", "expected 14;"},
			store.SequenceError{
				ExpectedSeq: 14, ReceivedSeq: 20, LastSeq: &last, CurrentEpoch: new(int64(9)),
				OriginalOffset: -1, Passing: true,
			},
		},
		"expired": {
			tombstone, attempt(14, 1, 1), store.CodeProducerExpired,
			[]string{"sequence 13 ", "epoch 3;"},
			store.SequenceError{
				OriginalOffset: -1, ReceivedSeq: 14, LastSeq: &last, CurrentEpoch: &epoch, LastEpoch: 3, ExpiredAt: arrival,
			},
		},
	} {
		v := sequence.Check(&c.state, c.attempt)
		e := store.Refusal(&c.state, v, c.attempt)
		if e.Code != c.code || e.Err != nil {
			t.Errorf("%s: got the code %s with cause %v, want %s without a cause", name, e.Code, e.Err, c.code)
		}
		if d := cmp.Diff(&c.want, e.Sequence); d != "" {
			t.Errorf("%s: SequenceError (-want +got):\n%s", name, d)
		}

		for _, s := range c.details {
			if !strings.Contains(e.Detail, s) {
				t.Errorf("%s: the detail is %q, want it to contain %q", name, e.Detail, s)
			}
		}
	}
}

// A small batch may overtake large ones. The size of a producer's batches is known only after its
// first batch.
func TestPassingGaps(t *testing.T) {
	live, empty := stateAfterSevenBatches(), sequence.State{} // batches of two records, up to sequence 13
	for _, c := range []struct {
		state   sequence.State
		attempt sequence.Attempt
		passing bool
	}{
		{live, attempt(24, 1, 1), true},
		{live, attempt(25, 1, 1), false},
		{live, attempt(25, 3, 1), true},
		{sequence.Reached(3, 14), attempt(5014, 1, 1), true}, // a cluster does not report batch sizes
		{sequence.Reached(3, 14), attempt(5015, 1, 1), false},
		{empty, attempt(5000, 1, 1), true},
		{empty, attempt(5001, 1, 1), false},
		{live.Expire(0), sequence.Attempt{Epoch: 4, BaseSeq: 5000, Count: 1}, true},
		{live, sequence.Attempt{Epoch: 4, BaseSeq: 5001, Count: 1}, false},
	} {
		e := store.Refusal(&c.state, sequence.Check(&c.state, c.attempt), c.attempt)
		if e.Code != store.CodeOutOfOrderSequence || e.Sequence.Passing != c.passing {
			t.Errorf("%+v: got %v with Passing %v, want out-of-order-sequence with Passing %v",
				c.attempt, e, e.Sequence.Passing, c.passing)
		}
	}
}

// A refusal must not change when its state changes later.
func TestRefusalCopiesState(t *testing.T) {
	s := stateAfterSevenBatches()
	a := attempt(20, 2, 1)
	e := store.Refusal(&s, sequence.Check(&s, a), a)

	s = s.Apply(attempt(14, 6, 1), 200, 0)

	if *e.Sequence.LastSeq != 13 {
		t.Errorf("last sequence %d, want 13", *e.Sequence.LastSeq)
	}
}

// Each verdict leads either to an ack or to a distinct refusal.
func TestEveryVerdictHasAnAckOrDistinctRefusal(t *testing.T) {
	var s sequence.State
	codes := map[store.Code]sequence.Kind{}
	for k := sequence.Append; k <= sequence.Expired; k++ {
		e := store.Refusal(&s, sequence.Verdict{Kind: k}, attempt(0, 1, 1))
		switch k {
		case sequence.Append, sequence.Duplicate, sequence.Forgotten:
			namesVerdict := e.Err != nil && strings.Contains(e.Err.Error(), k.String())
			if e.Code != store.CodeInternal || !namesVerdict || e.Detail != "" {
				t.Errorf("Refusal of %v = %v, want an internal error whose cause names the verdict", k, e)
			}
		default:
			if other, ok := codes[e.Code]; ok || e.Code == store.CodeInternal || e.Detail == "" {
				t.Errorf("%v: got the code %s (last used by %v) and detail %q, want a code of its own and a detail",
					k, e.Code, other, e.Detail)
			}
			codes[e.Code] = k
		}
	}
}

func TestHeaderCount(t *testing.T) {
	if n := (store.BatchHeader{BaseOffset: 7, LastOffset: 7}).Count(); n != 1 {
		t.Errorf("Count = %d, want 1", n)
	}
	if n := (store.BatchHeader{BaseOffset: 7, LastOffset: 9}).Count(); n != 3 {
		t.Errorf("Count = %d, want 3", n)
	}
}

// A device that sends its whole queue retries a stored record together with new ones.
func TestAdviceForAGrownRetryLeavesOutStoredRecords(t *testing.T) {
	state := sequence.Reached(0, 1)
	for epoch := range int64(2) {
		grown := sequence.Attempt{Epoch: epoch, Count: 2, Named: true, Claimed: epoch}

		got := store.Refusal(&state, sequence.Check(&state, grown), grown).Detail

		if want := "leave out its records below sequence 1"; !strings.Contains(got, want) {
			t.Errorf("epoch %d: the detail is %q, want it to contain %q", epoch, got, want)
		}
	}
}
