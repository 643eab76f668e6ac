package repeat

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
)

// importRig imports numbered records into the topic t, and counts the reads of their comparisons.
type importRig struct {
	store.Engine
	t          *testing.T
	comparer   *RecordComparer
	reads      int
	overBudget []int // the ids that the last request had no budget for
}

func newImportRig(t *testing.T) *importRig {
	t.Helper()
	r := &importRig{Engine: memory.Open(memory.Options{}), t: t, comparer: NewRecordComparer()}
	r.createTopic()
	return r
}

func (r *importRig) createTopic() {
	r.t.Helper()
	if _, err := r.CreateTopic(r.t.Context(), "t", 1, store.DefaultConfig()); err != nil {
		r.t.Fatal(err)
	}
}

func (r *importRig) Read(ctx context.Context, q store.Read) (store.Records, error) {
	r.reads++
	return r.Engine.Read(ctx, q)
}

// send commits a record of 1 KB for each id, and returns the ids that are refused, and how many are not compared.
func (r *importRig) send(version int, ids ...int) (refused []int, uncompared int32) {
	r.t.Helper()
	var b batch.Builder
	keys := &store.RecordKeys{Locate: true}
	for _, id := range ids {
		value := fmt.Appendf(nil, "%d %1000d", version, id)
		b.Add(&batch.Record{Timestamp: batch.NoTimestamp, ValueForm: batch.FormText, Value: value})
		keys.Texts = append(keys.Texts, strconv.Itoa(id))
	}

	u := store.Unit{RecordKeys: keys, Appends: []store.Append{{Partition: store.Partition{Topic: "t"}, Batch: b.Build()}}}
	acks, err := r.Commit(r.t.Context(), u)
	if err != nil {
		r.t.Fatal(err)
	}
	compared, err := r.comparer.Compare(r.t.Context(), r, []store.Unit{u}, acks)
	if err != nil {
		r.t.Fatal(err)
	}

	r.overBudget = nil
	for _, ref := range compared.OverBudget {
		r.overBudget = append(r.overBudget, ids[ref.Index])
	}
	slices.Sort(r.overBudget)

	for _, c := range compared.Conflicts {
		refused = append(refused, ids[c.Index])
	}
	slices.Sort(refused)
	return refused, acks[0].Uncompared
}

// sendUnchanged sends the first version of the records in requests of 100, and returns how many reads that took.
func (r *importRig) sendUnchanged(ids []int) (reads int) {
	r.t.Helper()
	r.reads = 0
	for some := range slices.Chunk(ids, 100) {
		if refused, uncompared := r.send(1, some...); len(refused) > 0 || uncompared > 0 {
			r.t.Fatalf("%v are refused, and %d are not compared", refused, uncompared)
		}
	}
	return r.reads
}

func ascending(n int) []int {
	ids := make([]int, n)
	for i := range ids {
		ids[i] = i
	}
	return ids
}

func TestRepeatedImportReadsEachBatchAboutOnce(t *testing.T) {
	r := newImportRig(t)
	const batches = 40
	ids := ascending(100 * batches)
	if reads := r.sendUnchanged(ids); reads > 0 {
		t.Errorf("the first import made %d reads, want none", reads)
	}
	if reads := r.sendUnchanged(ids); reads != batches {
		t.Errorf("the same import made %d reads, want %d", reads, batches)
	}

	rand.New(rand.NewPCG(1, 2)).Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	if reads := r.sendUnchanged(ids); reads > batches {
		t.Errorf("the shuffled import made %d reads, want at most %d", reads, batches)
	}

	// What the shuffled import has cached confirms only equal records.
	if refused, _ := r.send(2, 3999, 7); !slices.Equal(refused, []int{7, 3999}) {
		t.Errorf("the refused corrections are %v, want 7 and 3999", refused)
	}
}

func TestCachedRecordsOfADeletedTopicConfirmNothing(t *testing.T) {
	r := newImportRig(t)
	r.sendUnchanged(ascending(100))
	r.sendUnchanged([]int{50})

	if err := r.DeleteTopic(t.Context(), "t"); err != nil {
		t.Fatal(err)
	}
	r.createTopic()
	r.send(2, ascending(100)...)

	if refused, _ := r.send(1, 50); len(refused) != 1 {
		t.Error("the deleted topic's record counts as a retry of a different one")
	}
}

func TestRecordsBeyondTheReadBudgetAreUncompared(t *testing.T) {
	r := newImportRig(t)
	r.sendUnchanged(ascending(4000))
	r.comparer.budget = 2 * recordReadBytes

	refused, uncompared := r.send(2, 3000, 2000, 1000, 0)

	if !slices.Equal(refused, []int{0, 1000}) || uncompared != 2 {
		t.Errorf("%v are refused, and %d are not compared; want 0 and 1000, and 2", refused, uncompared)
	}
	if !slices.Equal(r.overBudget, []int{2000, 3000}) {
		t.Errorf("%v are over the budget, want 2000 and 3000", r.overBudget)
	}
}

func TestFingerprintCacheStopsGrowing(t *testing.T) {
	cache, record := newFingerprintCache(), batch.Record{Value: []byte("v")}
	const maxPages = 8
	cache.maxPages = maxPages
	for number := range int64(maxPages) {
		cache.page(pageID{number: number})[0] = cache.of(&record)
	}

	cache.page(pageID{number: maxPages})

	if len(cache.pages) != maxPages {
		t.Errorf("the cache has %d pages, want %d", len(cache.pages), maxPages)
	}
	if cache.matches(logID{}, maxPages*fingerprintsPerPage, &record) {
		t.Error("a reused page has kept its fingerprints")
	}
}
