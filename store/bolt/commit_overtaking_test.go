package bolt_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

// appending returns a call for each append, which commits it alone.
func (r *rig) appending(appends ...store.Append) (calls []func() error) {
	for _, a := range appends {
		calls = append(calls, r.committing(store.Unit{Appends: []store.Append{a}}))
	}
	return calls
}

// withWrongOffset returns an append that passes the sequence check, and is then refused.
func withWrongOffset(a store.Append) store.Append {
	a.ExpectedOffset = new(int64(1 << 40))
	return a
}

func TestOvertakingBatchesShareTheWriteOfTheirPredecessors(t *testing.T) {
	t.Parallel()
	const gap = store.CodeOutOfOrderSequence
	p := store.Partition{Topic: "t"}
	batch := func(epoch, seq int64) store.Append { return idempotent(p, 0, epoch, seq, 1) }

	for name, c := range map[string]struct {
		group []store.Append
		codes []store.Code
		end   int64
	}{
		"reverse order":         {[]store.Append{batch(0, 2), batch(0, 1), batch(0, 0)}, []store.Code{"", "", ""}, 3},
		"a copy overtakes too":  {[]store.Append{batch(0, 1), batch(0, 1), batch(0, 0)}, []store.Code{"", "", ""}, 2},
		"a copy comes in order": {[]store.Append{batch(0, 1), batch(0, 0), batch(0, 1)}, []store.Code{"", "", ""}, 2},
		"a gap remains":         {[]store.Append{batch(0, 3), batch(0, 1), batch(0, 0)}, []store.Code{gap, "", ""}, 2},
		"the predecessor is refused": {
			[]store.Append{batch(0, 2), withWrongOffset(batch(0, 1)), batch(0, 0)},
			[]store.Code{gap, store.CodeOffsetMismatch, ""},
			1,
		},
		"a new epoch follows the predecessor": {
			[]store.Append{batch(0, 1), batch(0, 0), batch(1, 0)}, []store.Code{store.CodeProducerFenced, "", ""}, 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, bolt.Options{})
			r.createTopic(p.Topic, nil)
			r.newPID()

			codes := r.inOneGroup(r.appending(c.group...)...)
			r.restart(r.crash)
			if end := r.bounds(p).HighWatermark; !slices.Equal(codes, c.codes) || end != c.end {
				t.Errorf("got the codes %q and the end %d, want %q and %d", codes, end, c.codes, c.end)
			}
		})
	}
}

// The batches that do not fit stay refused, and package reorder repeats them.
func TestOvertakingBatchesKeepToTheSizeOfAGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p, pid := r.createTopic("t", nil), r.newPID()

	var group []store.Append
	for seq := int64(14); seq >= 0; seq-- {
		a := idempotent(p, pid, 0, seq, 1)
		a.Batch = storetest.Texts(strings.Repeat("x", 400<<10))
		group = append(group, a)
	}

	const fitting = 11 // the eleventh batch takes the group beyond 4 MiB
	want := append(slices.Repeat([]store.Code{store.CodeOutOfOrderSequence}, len(group)-fitting), make([]store.Code, fitting)...)
	if codes := r.inOneGroup(r.appending(group...)...); !slices.Equal(codes, want) {
		t.Errorf("got the codes %q, want %q", codes, want)
	}
}

// A group must have the results that the reference model gives to its batches one after the other, if those that the
// model refuses as out of order are sent once more at the end.
func TestGroupsWithOvertakingBatchesMatchTheModel(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	r, model := newRig(t, bolt.Options{}), memory.Open(memory.Options{})
	p := r.createTopic("t", nil)
	_, err := model.CreateTopic(ctx, p.Topic, 1, store.DefaultConfig())
	r.succeed(err)

	for round := range 60 {
		var group []store.Append
		for range 2 {
			pid := r.newPID()
			modelID, err := model.InitProducer(ctx, "")
			if err != nil || modelID.ID != pid {
				t.Fatalf("the model has issued %+v and %v, want the id %d", modelID, err, pid)
			}
			group = append(group, randomPipeline(random, p, pid)...)
		}
		random.Shuffle(len(group), func(i, j int) { group[i], group[j] = group[j], group[i] })
		group = append(group, plain(p, 1)) // so that every group has something to write

		got, calls := make([]string, len(group)), make([]func() error, len(group))
		for i := range group {
			calls[i] = func() (err error) {
				got[i], err = describeCommit(r.Store, group[i])
				return err
			}
		}
		r.inOneGroup(calls...)

		if want := resultsInModel(model, group); !slices.Equal(got, want) {
			t.Fatalf("round %d: got the results\n%q, want\n%q", round, got, want)
		}
	}

	r.restart(r.crash)
	want, err := model.Bounds(ctx, p)
	if end := r.bounds(p).HighWatermark; err != nil || end != want.HighWatermark {
		t.Errorf("after a crash, the partition ends at %d, want %d (%v)", end, want.HighWatermark, err)
	}
}

// randomPipeline returns consecutive batches of a producer, of which some are missing, repeated or refused.
func randomPipeline(random *rand.Rand, p store.Partition, pid int64) (batches []store.Append) {
	for seq := range int64(4) {
		a := idempotent(p, pid, 0, 2*seq, 2)
		switch random.IntN(12) {
		case 0:
		case 1:
			batches = append(batches, a, a)
		case 2:
			batches = append(batches, withWrongOffset(a))
		case 3:
			batches = append(batches, a, idempotent(p, pid, 1, 0, 1))
		case 4:
			batches = append(batches, a, idempotent(p, pid, 0, 2*seq+1, 2))
		default:
			batches = append(batches, a)
		}
	}
	return batches
}

func resultsInModel(model store.Engine, group []store.Append) []string {
	results := make([]string, len(group))
	var outOfOrder []int
	for i, a := range group {
		var err error
		if results[i], err = describeCommit(model, a); store.CodeOf(err) == store.CodeOutOfOrderSequence {
			outOfOrder = append(outOfOrder, i)
		}
	}

	slices.SortStableFunc(outOfOrder, func(i, j int) int {
		return cmp.Compare(group[i].Producer.BaseSeq, group[j].Producer.BaseSeq)
	})
	for _, i := range outOfOrder {
		results[i], _ = describeCommit(model, group[i])
	}
	return results
}

func describeCommit(e store.Engine, a store.Append) (string, error) {
	acks, err := e.Commit(ctx, store.Unit{Appends: []store.Append{a}})
	if err != nil {
		return string(store.CodeOf(err)), err
	}
	return fmt.Sprintf("offset %d, duplicate %t", acks[0].BaseOffset, acks[0].Duplicate), nil
}
