package keyindex_test

import (
	"bytes"
	"errors"
	"log/slog"
	"math"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/keyindex"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/journal"
)

const (
	perFlush = 20 // keys
	hour     = 3_600_000
)

// A testIndex drives an Index as the store does, in a bare bbolt file.
type testIndex struct {
	*keyindex.Index
	t      *testing.T
	db     *bbolt.DB
	now    int64
	keys   int // how many were added
	writes int // how many more transactions of the merger succeed before the disk is full
}

func newTestIndex(t *testing.T) *testIndex {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, &bbolt.Options{NoSync: true})
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	must(t, db.Update(row.MakeBuckets))

	ix := &testIndex{t: t, db: db, now: 1000, writes: math.MaxInt}
	must(t, ix.load())
	return ix
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// load replaces the index by what the file has, as startup does.
func (ix *testIndex) load() error {
	c := clock.New(
		func() time.Time { return time.UnixMilli(ix.now) },
		func() time.Duration { return time.Duration(ix.now) * time.Millisecond },
	)
	c.Start(clock.Row{})

	ix.Index = keyindex.New(keyindex.Env{
		View:       ix.db.View,
		Transact:   ix.transact,
		Failed:     func() error { return nil },
		FreeBytes:  func() int64 { return math.MaxInt64 },
		Discarded:  func([]byte) bool { return false },
		FlushBytes: perFlush * 32,
		Clock:      c,
		Log:        slog.New(slog.DiscardHandler),
	})
	return ix.db.View(ix.Load)
}

func (ix *testIndex) transact(fn func(*bbolt.Tx) error) error {
	if ix.writes--; ix.writes < 0 {
		return journal.ErrNoSpace
	}
	return ix.db.Update(fn)
}

func hashOf(n int) keyindex.Hash { return keyindex.NewScope("", "topic").Hash(strconv.Itoa(n)) }

// add adds keys whose entries have their numbers as offsets, and takes a checkpoint.
func (ix *testIndex) add(count int, ttl int64) {
	ix.t.Helper()
	for range count {
		e := keyindex.Entry{At: ix.now, TTL: ttl, Ranges: []keyindex.Range{{UID: 1, Offset: int64(ix.keys), Count: 1}}}
		ix.Add(hashOf(ix.keys), e.Append(nil))
		ix.keys++
	}

	rows, flush := ix.TakeRows()
	if flush != nil {
		rows = append(rows, flush.Rows()...)
	}

	must(ix.t, ix.db.Update(func(tx *bbolt.Tx) (err error) {
		for _, r := range rows {
			if r.Value == nil {
				err = errors.Join(err, r.Bucket.Of(tx).Delete(r.Key))
			} else {
				err = errors.Join(err, row.Put(tx, []row.Row{r}))
			}
		}
		return err
	}))
	ix.Release()
}

func (ix *testIndex) tend() {
	ix.SetTime(ix.now)
	ix.Tend(ix.t.Context())
}

// wantKeysFrom looks up all keys, and one more. Exactly those from first on must be found, with their own entries.
func (ix *testIndex) wantKeysFrom(first int) {
	ix.t.Helper()
	for n := range ix.keys + 1 {
		entry := ix.InMemory(hashOf(n))
		_, err := ix.Search([]keyindex.Hash{hashOf(n)}, 0, func(_ int, found []byte) { entry = bytes.Clone(found) })
		must(ix.t, err)

		var e keyindex.Entry
		found, wantFound := e.Decode(entry) == nil, first <= n && n < ix.keys
		if found != wantFound {
			ix.t.Fatalf("key %d of %d: found is %t, want %t", n, ix.keys, found, wantFound)
		}
		if found && e.Ranges[0].Offset != int64(n) {
			ix.t.Fatalf("key %d of %d has the entry %+v, want offset %d", n, ix.keys, e, n)
		}
	}

	must(ix.t, ix.db.View(func(tx *bbolt.Tx) error {
		ix.Check(tx, func() error { return nil }, func([]byte) error { return nil }, ix.t.Errorf)
		return nil
	}))
}

func TestKeysSurviveFlushesMergesAndRestarts(t *testing.T) {
	t.Parallel()
	ix := newTestIndex(t)
	for range 80 {
		ix.add(perFlush, hour)
		ix.tend()
	}
	ix.add(3, hour)

	for range 2 {
		if st := ix.Stats(); st.Depth != 2 || st.InMemory != 3 || st.MostFilters > 3*7 {
			t.Errorf("the index has %+v, want a depth of 2, 3 keys in memory and at most 21 filters", st)
		}
		ix.wantKeysFrom(0)
		must(t, ix.load())
	}
}

// A second search covers only what was flushed since the first. The commit loop does this for a request that waited.
func TestSecondSearchCoversOnlyNewRuns(t *testing.T) {
	t.Parallel()
	ix := newTestIndex(t)
	var found [2]int
	hashes, count := []keyindex.Hash{hashOf(0), hashOf(perFlush)}, func(i int, _ []byte) { found[i]++ }

	ix.add(perFlush, hour)
	covered, err := ix.Search(hashes, 0, count)
	must(t, err)

	ix.add(perFlush, hour)
	if _, err := ix.Search(hashes, covered, count); err != nil || found != [2]int{1, 1} {
		t.Errorf("the keys were found %v times, with the error %v; want each once", found, err)
	}
}

func TestExpiredRunsAreDeleted(t *testing.T) {
	t.Parallel()
	ix := newTestIndex(t)
	ix.add(perFlush, hour)
	ix.add(perFlush, 24*hour)

	ix.now += 2 * hour
	ix.wantKeysFrom(perFlush)

	ix.tend()
	must(t, ix.load())
	if st := ix.Stats(); st.Count != 1 {
		t.Errorf("the file has %+v, want one sorted run", st)
	}
	ix.wantKeysFrom(perFlush)
}

// The disk fills up at each transaction of a merge in turn. No key may be lost, before or after a restart.
func TestInterruptedMerge(t *testing.T) {
	t.Parallel()
	for writes := range 10 {
		ix := newTestIndex(t)
		for range 8 {
			ix.add(perFlush, hour)
		}

		ix.writes = writes
		ix.tend()
		ix.wantKeysFrom(0)
		must(t, ix.load())
		ix.wantKeysFrom(0)
	}
}

// With a damaged Bloom filter, a key that may have been lost must not pass for a new one. Mend rebuilds the filter.
func TestDamagedFilter(t *testing.T) {
	t.Parallel()
	ix := newTestIndex(t)
	ix.add(perFlush, hour)

	must(t, ix.db.Update(func(tx *bbolt.Tx) error {
		rows := row.InKeys.Of(tx).Cursor()
		rows.First() // the header of the only sorted run
		key, filter := rows.Next()
		return row.InKeys.Of(tx).Put(bytes.Clone(key), make([]byte, len(filter)))
	}))

	errLoad := ix.load()
	_, err := ix.Search([]keyindex.Hash{hashOf(0)}, 0, func(int, []byte) {})
	if errLoad == nil || !ix.Damaged() {
		t.Errorf("Load = %v, and Damaged = %t; want an error and true", errLoad, ix.Damaged())
	}
	if store.CodeOf(err) != store.CodeRecordsDamaged {
		t.Errorf("Search = %v, want the code %q", err, store.CodeRecordsDamaged)
	}

	must(t, errors.Join(keyindex.Mend(ix.db), ix.load()))
	ix.wantKeysFrom(0)
}

// The entries of renewed keys have long TTLs, which must keep their runs neither from merging nor on disk.
func TestRenewedKeysAreMergedAndDeletedLikeNewOnes(t *testing.T) {
	t.Parallel()
	ix := newTestIndex(t)
	ix.now = 2000 * hour
	ix.tend()

	const flushes = 8
	for range flushes {
		for n := range int64(perFlush) {
			age := (600 + 20*n) * hour
			stored := []keyindex.Range{{UID: 1, Offset: int64(ix.keys), Count: 1}}
			ix.Add(hashOf(ix.keys), (&keyindex.Entry{At: ix.now - age, TTL: age + hour, Ranges: stored}).Append(nil))
			ix.keys++
		}
		ix.add(0, 0)
	}

	ix.tend()
	ix.wantKeysFrom(0)
	if got := ix.Stats(); got.MostFilters >= flushes {
		t.Errorf("got %+v, want the runs merged", got)
	}

	ix.now += hour
	ix.tend()
	if got := ix.Stats(); got.Count > 0 {
		t.Errorf("got %+v, want no runs once the keys have expired", got)
	}
}
