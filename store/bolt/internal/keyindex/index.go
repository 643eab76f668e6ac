package keyindex

import (
	"cmp"
	"encoding/binary"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// Env is all that an index needs of its store.
type Env struct {
	// View runs a read transaction, and Transact a write transaction. Transact fails with [journal.ErrNoSpace] if the
	// disk is full, and with [boltfile.ErrUnreadable] on a damaged page.
	View, Transact func(func(*bbolt.Tx) error) error
	// Failed returns why the store writes nothing any more, or nil.
	Failed func() error
	// FreeBytes returns how much the store may still grow.
	FreeBytes func() int64
	// Discarded reports whether a row is waiting to be deleted. Formats 1 and 2 deleted their slices in that way.
	Discarded func(key []byte) bool
	// FlushBytes is how many bytes of recent keys are flushed. 0: 6 MiB.
	FlushBytes int

	Clock *clock.Clock
	Log   *slog.Logger
}

// Index has the idempotency keys of a store.
//
// It has no lock for the recent keys. The caller must run Add, TakeRows and Release alone, and may run InMemory, Flushing
// and Stale only beside each other. Search may run at any time, and so may one call of Tend.
type Index struct {
	env     Env
	damaged bool // whether Load could not load everything

	recent      Table
	unsaved     []row.Row // the full rows of recent keys that no checkpoint has taken yet
	openRow     []byte    // the keys after them
	first, next uint64    // numbers of the first row of recent keys and of the next one
	flushing    *Flush    // nil: none

	trie      atomic.Pointer[sliceTrie]
	replacing sync.Mutex    // held while the next trie is made
	lastSlice atomic.Uint64 // the highest number of a slice
	now       atomic.Int64  // see SetTime

	merger merger // only Tend uses it
}

// New returns an index that has to be loaded before it is used.
func New(env Env) *Index {
	env.FlushBytes = cmp.Or(env.FlushBytes, sliceBytes)
	return &Index{env: env}
}

// Damaged reports whether some keys could not be loaded. Then each search fails, and the file must stay as it is.
func (k *Index) Damaged() bool { return k.damaged }

// SetTime sets the arrival time by which flushes and merges drop keys.
func (k *Index) SetTime(now int64) { k.now.Store(now) }

const (
	// sliceBytes is how many bytes of recent keys are flushed. That is 120,000 keys of units, or 190,000 of records.
	sliceBytes = 6 << 20
	// staleAfter is how long an expired key may stay among the recent ones (ms). Then they are flushed however few they
	// are, which drops it.
	staleAfter = 10 * 60 * 1000
	// keyRowLen is the most bytes of keys in a row, unless it has only one. Eight such rows fill a page.
	keyRowLen = (boltfile.PageSize-16)/8 - 16 - sliceRowKeyLen - row.SumLen
)

// The first byte of a row's key in the bucket keys says what the row contains.
const (
	keysRecent    = 0 // number of the row → keys in the order of arrival
	keysOldSlice  = 1 // number of a slice of format 1 or 2, first hash → keys sorted by hash
	keysOldFilter = 2 // number of such a slice → its expiry and filter
	keysSlice     = 3 // number of a slice, and more; see slice.go
)

func keysKey(kind byte, number uint64, rest ...byte) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{kind}, number), rest...)
}

func numberOfKeys(key []byte) uint64 { return binary.BigEndian.Uint64(key[1:]) }

// InMemory returns the newest entry of a key among those that are in no slice yet, or nil.
func (k *Index) InMemory(h Hash) []byte {
	if entry := k.recent.Get(h); entry != nil || k.flushing == nil {
		return entry
	}
	return k.flushing.keys.Get(h)
}

// Add adds a key, and those that follow it in its entry. It returns about how many bytes of memory they take until the
// next checkpoint. The caller must limit these, or a slow disk would let the recent keys grow without end.
func (k *Index) Add(h Hash, entry []byte) (bytes int64) {
	k.recent.Add(h, entry)
	if !fitsRow(k.openRow, entry) {
		k.endRow()
	}
	k.openRow = appendKey(k.openRow, h, entry)
	return int64(len(entry)/HashLen*tableKeyBytes + HashLen + len(entry))
}

// fitsRow reports whether a row has room for another key.
func fitsRow(row, entry []byte) bool {
	return len(row)+HashLen+binary.MaxVarintLen16+len(entry) <= keyRowLen
}

// endRow makes a row of the recent keys that are in none yet.
func (k *Index) endRow() {
	if len(k.openRow) > 0 {
		k.unsaved = append(k.unsaved, row.Row{Bucket: row.InKeys, Key: keysKey(keysRecent, k.next), Value: k.openRow})
		k.openRow = nil
		k.next++
	}
}

// Flush is keys that a checkpoint writes as slices.
type Flush struct {
	keys   Table
	writer *sliceWriter
	slices []*slice // set by the checkpoint
}

// TakeRows returns what the next checkpoint has to write, in order; a row without a value is to be deleted. If the
// recent keys are due for a flush, the checkpoint also has to write the rows of that, in the same transaction.
func (k *Index) TakeRows() (rows []row.Row, flush *Flush) {
	k.endRow()
	rows, k.unsaved = k.unsaved, nil
	if k.damaged || k.flushing != nil || k.recent.bytes < k.env.FlushBytes && !k.Stale() {
		return rows, nil
	}
	for ; k.first < k.next; k.first++ {
		rows = append(rows, row.Row{Bucket: row.InKeys, Key: keysKey(keysRecent, k.first)})
	}
	k.flushing = &Flush{keys: k.recent, writer: k.newSliceWriter(0)}
	k.recent = newTable(min(len(k.recent.keys)*9/8, k.env.FlushBytes/24)) // the next flush may have a few more
	return rows, k.flushing
}

// Flushing reports whether a flush waits for [Index.Release].
func (k *Index) Flushing() bool { return k.flushing != nil }

// Stale reports whether one of the recent keys has expired long ago.
func (k *Index) Stale() bool {
	return len(k.recent.keys) > 0 && k.now.Load()-k.recent.firstExpiry >= staleAfter
}

// Rows sorts the keys, and returns the rows of their slices. That takes a while, so it needs no lock. Call it once.
func (f *Flush) Rows() (rows []row.Row) {
	for h, entry := range f.keys.sorted() {
		f.writer.add(&h, entry)
	}
	f.slices, rows = f.writer.finish()
	f.writer = nil
	return rows
}

// Release drops the keys of a flush from memory, and has look-ups search their slices. Call it when the file has them.
func (k *Index) Release() {
	if k.flushing != nil {
		k.changeTrie(func(t *sliceTrie) *sliceTrie { return t.withFlush(k.flushing.slices) })
		k.flushing = nil
	}
}

func (k *Index) changeTrie(change func(*sliceTrie) *sliceTrie) {
	k.replacing.Lock()
	defer k.replacing.Unlock()
	k.trie.Store(change(k.trie.Load()))
}

// Search looks keys up in the slices. It calls found for each entry that has not expired, which is valid only
// during that call. It returns how many flushes it has covered. Given that number as after, it searches only what has
// been flushed since.
func (k *Index) Search(hashes []Hash, after uint64, found func(i int, entry []byte)) (flushes uint64, err error) {
	if k.damaged {
		return 0, DamageError(row.ErrDamaged)
	}
	for {
		trie := k.trie.Load()
		matches := trie.matches(hashes, after)
		if len(matches) == 0 {
			return trie.flushes, nil
		}
		outdated := false
		err := k.env.View(func(tx *bbolt.Tx) error {
			// A slice is retired before its rows are deleted. So if it is not, this transaction has them.
			if outdated = slices.ContainsFunc(matches, func(m match) bool { return m.slice.retired.Load() }); outdated {
				return nil
			}
			return k.readMatches(tx, hashes, matches, found)
		})
		if err != nil {
			return 0, DamageError(err)
		}
		if !outdated {
			return trie.flushes, nil
		}
	}
}

// Lacks reports whether the filters show that [Index.Search] would find nothing, as they do for nearly every new key. A
// caller then does not have to allocate the function that Search takes. flushes is as there.
func (k *Index) Lacks(hashes []Hash, after uint64) (flushes uint64, lacks bool) {
	trie := k.trie.Load()
	return trie.flushes, !k.damaged && len(trie.matches(hashes, after)) == 0
}

func (k *Index) readMatches(tx *bbolt.Tx, hashes []Hash, matches []match, found func(i int, entry []byte)) error {
	now, c := k.env.Clock.Now(), sliceCursor{rows: row.InKeys.Of(tx).Cursor()}
	for _, m := range matches {
		if err := c.seek(m.slice, &hashes[m.key]); err != nil {
			return err
		}
		if c.entry != nil && *c.hash == hashes[m.key] && Alive(c.entry, k.env.Clock, now) {
			found(m.key, c.entry)
		}
	}
	return nil
}

// DamageError returns the error for a key that cannot be looked up.
func DamageError(cause error) error {
	return &store.Error{
		Code: store.CodeRecordsDamaged, Err: cause,
		Detail: "the stored data of idempotency keys is damaged, so the server cannot tell whether this key has been used; oncelog check tells more",
	}
}
