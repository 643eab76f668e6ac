package bolt_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// repairedWithout stops the store, damages the batches that contain the texts, and opens the result of a repair.
func (r *rig) repairedWithout(texts ...string) *rig {
	r.t.Helper()
	r.close()
	files, dir := r.copyOfFiles(), r.t.TempDir()
	for _, leaf := range usedPages(files["oncelog.db"])["batches"] {
		for _, text := range texts {
			if at := bytes.Index(leaf, []byte(text)); at >= 0 {
				leaf[at] ^= 1
			}
		}
	}

	report, err := files.restoreDamaged(dir)
	if err != nil || report.Repair == nil || report.Repair.Failure != nil {
		r.t.Fatalf("Restore = %+v, %v; want a repair", report, err)
	}

	repaired := newRigIn(r.t, dir, r.opts)
	r.t.Cleanup(func() {
		repaired.close()
		repaired.check()
	})
	return repaired
}

func TestResendingEverythingAfterARepairStoresEachRecordOnce(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]bolt.Options{
		"unflushed keys":      {},
		"one key per slice":   bolt.WithSliceKeys(bolt.Options{}, 1),
		"some keys in slices": bolt.WithSliceKeys(bolt.Options{}, 7),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRigIn(t, t.TempDir(), o)
			p := r.createTopic("t", nil)
			sendEverything := func(r *rig) {
				for n := range 6 {
					r.appendKeyed(p, fmt.Sprint("request-", n))
					r.succeed(r.Checkpoint())

					keys := []string{fmt.Sprint("first-", n), fmt.Sprint("second-", n)}
					_, err := r.Commit(ctx, store.Unit{
						RecordKeys: &store.RecordKeys{Texts: keys},
						Appends:    []store.Append{{Partition: p, Batch: storetest.Texts(keys...)}},
					})
					r.succeed(err)
					r.succeed(r.Checkpoint())
				}
			}
			sendEverything(r)
			want := slices.Sorted(maps.Values(r.valuesByOffset(p)))

			repaired := r.repairedWithout("request-1", "first-2", "request-5")
			if left := len(repaired.valuesByOffset(p)); left != len(want)-4 {
				t.Fatalf("the repair has kept %d of %d records, want four lost", left, len(want))
			}
			for range 2 {
				sendEverything(repaired)
				repaired.maintainKeys()
			}

			if got := slices.Sorted(maps.Values(repaired.valuesByOffset(p))); !slices.Equal(got, want) {
				t.Errorf("got the records %q, want %q", got, want)
			}
		})
	}
}

// Storing such a retry would repeat the intact append, and acknowledging it would hide the lost one.
func TestRetryOfAPartlyLostRequestIsRefused(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	_, err := r.CreateTopic(ctx, "t", 2, store.DefaultConfig())
	r.succeed(err)
	request := store.Unit{Key: &store.Key{Text: "k"}, Appends: []store.Append{
		{Partition: store.Partition{Topic: "t", Number: 0}, Batch: storetest.Texts("the lost append")},
		{Partition: store.Partition{Topic: "t", Number: 1}, Batch: storetest.Texts("the intact append")},
	}}
	_, err = r.Commit(ctx, request)
	r.succeed(err)

	_, err = r.repairedWithout("the lost append").Commit(ctx, request)

	if store.CodeOf(err) != store.CodeKeyReused || !strings.Contains(err.Error(), "a repair has lost") {
		t.Errorf("the retry got %v, want key-reused with the cause", err)
	}
}

func TestRepairKeepsTheKeysOfErasedRecords(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]bolt.Options{
		"keys that share an entry": {},
		"keys in slices":           bolt.WithSliceKeys(bolt.Options{}, 1),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRigIn(t, t.TempDir(), o)
			p := r.createTopic("t", nil)
			names := []string{"erased-first", "lost-anna", "erased-ben", "erased-carl", "lost-dora", "erased-last"}
			everything := store.Unit{
				RecordKeys: &store.RecordKeys{Texts: names},
				Appends:    []store.Append{{Partition: p, Batch: storetest.Texts(names...)}},
			}
			_, err := r.Commit(ctx, everything)
			r.succeed(err)
			_, err = r.Erase(ctx, store.Erasure{Partition: p, Offsets: []int64{0, 2, 3, 5}})
			r.succeed(err)

			repaired := r.repairedWithout("lost-anna", "lost-dora")
			for range 2 {
				_, err = repaired.Commit(ctx, everything)
				repaired.succeed(err)
				repaired.maintainKeys()
			}

			want := map[int64]string{6: "lost-anna", 7: "lost-dora"}
			if got := repaired.valuesByOffset(p); !maps.Equal(got, want) {
				t.Errorf("got the records %v, want %v", got, want)
			}
		})
	}
}

// Storing such a retry would bring the erased record back, and acknowledging it would hide the lost one.
func TestRetryOfALostBatchWithAnErasedRecordIsRefused(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	p := r.createTopic("t", nil)
	request := store.Unit{
		Key:     &store.Key{Text: "k"},
		Appends: []store.Append{{Partition: p, Batch: storetest.Texts("the erased record", "the lost record")}},
	}
	_, err := r.Commit(ctx, request)
	r.succeed(err)
	_, err = r.Erase(ctx, store.Erasure{Partition: p, Offsets: []int64{0}})
	r.succeed(err)

	_, err = r.repairedWithout("the lost record").Commit(ctx, request)

	if store.CodeOf(err) != store.CodeKeyReused || !strings.Contains(err.Error(), "a repair has lost") {
		t.Errorf("the retry got %v, want key-reused with the cause", err)
	}
}
