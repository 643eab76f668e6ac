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

// bench is an index in a bare bbolt file. It plays the part of the store.
type bench struct {
	*keyindex.Index
	t      *testing.T
	db     *bbolt.DB
	now    int64
	keys   int // how many were added
	writes int // how many more transactions of the merger have room
}

func newBench(t *testing.T) *bench {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, &bbolt.Options{NoSync: true})
	check(t, err)
	t.Cleanup(func() { check(t, db.Close()) })
	check(t, db.Update(row.MakeBuckets))
	b := &bench{t: t, db: db, now: 1000, writes: math.MaxInt}
	check(t, b.load())
	return b
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// load replaces the index by what the file has, as a start does.
func (b *bench) load() error {
	c := clock.New(func() time.Time { return time.UnixMilli(b.now) }, func() time.Duration {
		return time.Duration(b.now) * time.Millisecond
	})
	c.Start(clock.Row{})
	b.Index = keyindex.New(keyindex.Env{
		View: b.db.View, Transact: b.transact, Failed: func() error { return nil },
		FreeBytes: func() int64 { return math.MaxInt64 },
		Discarded: func([]byte) bool { return false }, FlushBytes: perFlush * 32, Clock: c, Log: slog.New(slog.DiscardHandler),
	})
	return b.db.View(b.Load)
}

func (b *bench) transact(fn func(*bbolt.Tx) error) error {
	if b.writes--; b.writes < 0 {
		return journal.ErrNoSpace
	}
	return b.db.Update(fn)
}

func hashOf(n int) keyindex.Hash { return keyindex.NewScope("", "topic").Hash(strconv.Itoa(n)) }

// add adds keys whose entries have their numbers as offsets, and takes a checkpoint.
func (b *bench) add(count int, ttl int64) {
	b.t.Helper()
	for range count {
		e := keyindex.Entry{At: b.now, TTL: ttl, Ranges: []keyindex.Range{{UID: 1, Offset: int64(b.keys), Count: 1}}}
		b.Add(hashOf(b.keys), e.Append(nil))
		b.keys++
	}

	rows, flush := b.TakeRows()
	if flush != nil {
		rows = append(rows, flush.Rows()...)
	}

	check(b.t, b.db.Update(func(tx *bbolt.Tx) (err error) {
		for _, r := range rows {
			if r.Value == nil {
				err = errors.Join(err, r.Bucket.Of(tx).Delete(r.Key))
			} else {
				err = errors.Join(err, row.Put(tx, []row.Row{r}))
			}
		}
		return err
	}))
	b.Release()
}

func (b *bench) tend() {
	b.SetTime(b.now)
	b.Tend(b.t.Context())
}

// expect looks up all keys, and one more. Exactly those from first on must be found, with their own entries.
func (b *bench) expect(first int) {
	b.t.Helper()
	for n := range b.keys + 1 {
		entry := b.InMemory(hashOf(n))
		_, err := b.Search([]keyindex.Hash{hashOf(n)}, 0, func(_ int, found []byte) { entry = bytes.Clone(found) })
		check(b.t, err)
		var e keyindex.Entry
		if found := e.Decode(entry) == nil; found != (first <= n && n < b.keys) || found && e.Ranges[0].Offset != int64(n) {
			b.t.Fatalf("key %d of %d has the entry %+v", n, b.keys, e)
		}
	}

	check(b.t, b.db.View(func(tx *bbolt.Tx) error {
		b.Check(tx, func() error { return nil }, func([]byte) error { return nil }, b.t.Errorf)
		return nil
	}))
}

func TestKeysSurviveFlushesMergesAndStarts(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	for range 80 {
		b.add(perFlush, hour)
		b.tend()
	}

	b.add(3, hour)
	for range 2 {
		if st := b.Stats(); st.Depth != 2 || st.InMemory != 3 || st.MostFilters > 3*7 {
			t.Errorf("the shape of the index: %+v", st)
		}
		b.expect(0)
		check(t, b.load())
	}
}

// TestSearchGoesOn: the committer searches only what was flushed while a request waited.
func TestSearchGoesOn(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	var found [2]int
	hashes, count := []keyindex.Hash{hashOf(0), hashOf(perFlush)}, func(i int, _ []byte) { found[i]++ }
	b.add(perFlush, hour)
	covered, err := b.Search(hashes, 0, count)
	check(t, err)
	b.add(perFlush, hour)
	if _, err := b.Search(hashes, covered, count); err != nil || found != [2]int{1, 1} {
		t.Errorf("the keys were found %v times: %v", found, err)
	}
}

func TestExpiredSlicesLeave(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.add(perFlush, hour)
	b.add(perFlush, 24*hour)
	b.now += 2 * hour
	b.expect(perFlush)
	b.tend()
	if check(t, b.load()); b.Stats().Count != 1 {
		t.Errorf("the file has %+v", b.Stats())
	}
	b.expect(perFlush)
}

// TestInterruptedMerge lets the disk run full at each transaction of a merge in turn. No key is lost, also after a start.
func TestInterruptedMerge(t *testing.T) {
	t.Parallel()
	for writes := range 10 {
		b := newBench(t)
		for range 8 {
			b.add(perFlush, hour)
		}
		b.writes = writes
		b.tend()
		b.expect(0)
		check(t, b.load())
		b.expect(0)
	}
}

// TestDamagedFilter: a key that may have been lost must not pass for a new one. Mend makes the filter again.
func TestDamagedFilter(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.add(perFlush, hour)

	check(t, b.db.Update(func(tx *bbolt.Tx) error {
		rows := row.InKeys.Of(tx).Cursor()
		rows.First() // the header of the only slice
		key, filter := rows.Next()
		return row.InKeys.Of(tx).Put(bytes.Clone(key), make([]byte, len(filter)))
	}))

	errLoad := b.load()
	_, err := b.Search([]keyindex.Hash{hashOf(0)}, 0, func(int, []byte) {})
	if errLoad == nil || !b.Damaged() || store.CodeOf(err) != store.CodeRecordsDamaged {
		t.Errorf("load: %v; search: %v", errLoad, err)
	}

	check(t, errors.Join(keyindex.Mend(b.db), b.load()))
	b.expect(0)
}
