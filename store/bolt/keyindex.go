package bolt

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// Memory cannot hold all idempotency keys, and in one tree sorted by hash, each new key would change a page of its
// own. So the index is log-structured:
//
//   - The recent keys are in memory (keytable.go), and in the file in the order of arrival.
//   - When there are sliceBytes of them, a checkpoint flushes them: it writes them as slices instead, sorted by hash
//     (keyslices.go), and memory drops them. Keys with different lifetimes get different slices, because a slice is
//     deleted as a whole when its last key has expired.
//   - Of a slice, memory has only a Bloom filter (keyfilter.go), which rules out most other keys.
//   - The slices are in a trie of hashes (keytrie.go). New ones arrive at its root. When a node has eight, they are
//     merged in the background, and split among its eight children by the next three bits of the hash (keymerge.go).
//
// A look-up follows one path, with up to seven filters on each level, and eight times the keys add one level. Slices
// keep their size on the way down, so a merge takes the same time, memory and space however many keys there are.
//
// A request searches the slices before it queues. The committer searches memory, and the slices that were flushed in
// between: thanks to the filters, it almost never has to read the file.

// keyIndex has the idempotency keys of the store.
type keyIndex struct {
	// mu of the store guards these, and only the committer changes them.
	recent      keyTable
	first, next uint64    // numbers of the first row of recent keys and of the next one
	flushing    *keyFlush // nil: none

	damaged bool // whether the start could not load everything

	trie      atomic.Pointer[sliceTrie]
	replacing sync.Mutex    // held while the next trie is made
	lastSlice atomic.Uint64 // the highest number of a slice
	now       atomic.Int64  // the arrival time at which maintenance last looked; keys are dropped by it
	merger    merger
}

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
	keysSlice     = 3 // number of a slice, and more; see keyslices.go
)

func keysKey(kind byte, number uint64, rest ...byte) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{kind}, number), rest...)
}

func numberOfKeys(key []byte) uint64 { return binary.BigEndian.Uint64(key[1:]) }

// inMemory returns the newest entry of a key among those that are in no slice yet, or nil.
func (k *keyIndex) inMemory(h keyHash) []byte {
	if entry := k.recent.get(h); entry != nil || k.flushing == nil {
		return entry
	}
	return k.flushing.keys.get(h)
}

// add adds a key, which the next checkpoint writes.
func (k *keyIndex) add(to *pending, h keyHash, entry []byte) {
	k.recent.add(h, entry)
	to.bytes += int64(len(entry) / hashLen * tableKeyBytes) // so that a slow disk cannot let the table grow without end
	if !fitsRow(to.keys, entry) {
		k.endRow(to)
	}
	to.keys = appendKey(to.keys, h, entry)
}

// fitsRow reports whether a row has room for another key.
func fitsRow(row, entry []byte) bool {
	return len(row)+hashLen+binary.MaxVarintLen16+len(entry) <= keyRowLen
}

// endRow makes a row of the recent keys that are in none yet.
func (k *keyIndex) endRow(to *pending) {
	if len(to.keys) > 0 {
		to.note(row.InKeys, keysKey(keysRecent, k.next), to.keys)
		to.keys = nil
		k.next++
	}
}

// keyFlush is keys that a checkpoint writes as slices.
type keyFlush struct {
	keys   keyTable
	writer *sliceWriter
	slices []*slice // set by the checkpoint
}

// flushKeys hands the recent keys to a checkpoint. If they are due for a flush, it returns that, and the checkpoint
// deletes the rows that have them in the order of arrival. The caller holds mu.
func (s *Store) flushKeys(c *pending) *keyFlush {
	k := &s.keys
	k.endRow(c)
	if k.damaged || k.flushing != nil || k.recent.bytes < s.opts.sliceBytes && !k.stale() {
		return nil
	}
	for ; k.first < k.next; k.first++ {
		c.note(row.InKeys, keysKey(keysRecent, k.first), nil)
	}
	k.flushing = &keyFlush{keys: k.recent, writer: s.newSliceWriter(0)}
	k.recent = newKeyTable(min(len(k.recent.keys)*9/8, s.opts.sliceBytes/24)) // the next flush may have a few more
	return k.flushing
}

// stale reports whether one of the recent keys has expired long ago.
func (k *keyIndex) stale() bool {
	return len(k.recent.keys) > 0 && k.now.Load()-k.recent.firstExpiry >= staleAfter
}

// addTo adds the rows of the slices to a checkpoint.
func (f *keyFlush) addTo(rows map[rowKey][]byte) {
	for h, entry := range f.keys.sorted() {
		f.writer.add(&h, entry)
	}
	var made []row.Row
	f.slices, made = f.writer.finish()
	f.writer = nil
	for _, r := range made {
		rows[rowKey{r.Bucket, string(r.Key)}] = r.Value
	}
}

// release drops from memory the keys that the last checkpoint has flushed, and has look-ups search their slices.
func (k *keyIndex) release() {
	if k.flushing != nil {
		k.changeTrie(func(t *sliceTrie) *sliceTrie { return t.withFlush(k.flushing.slices) })
		k.flushing = nil
	}
}

func (k *keyIndex) changeTrie(change func(*sliceTrie) *sliceTrie) {
	k.replacing.Lock()
	defer k.replacing.Unlock()
	k.trie.Store(change(k.trie.Load()))
}

// searchSlices looks keys up in the slices, except in those that have nothing from later than a number of flushes.
// It calls found for each entry that has not expired, which is valid only during that call. It returns how many
// flushes it has covered.
func (s *Store) searchSlices(hashes []keyHash, after uint64, found func(i int, entry []byte)) (flushes uint64, err error) {
	if s.keys.damaged {
		return 0, damagedKeys(row.ErrDamaged)
	}
	for {
		trie := s.keys.trie.Load()
		matches := trie.matches(hashes, after)
		if len(matches) == 0 {
			return trie.flushes, nil
		}
		outdated := false
		err := s.view(func(tx *bbolt.Tx) error {
			// A slice is retired before its rows are deleted. So if it is not, this transaction has them.
			if outdated = slices.ContainsFunc(matches, func(m match) bool { return m.slice.retired.Load() }); outdated {
				return nil
			}
			return s.readMatches(tx, hashes, matches, found)
		})
		if err != nil {
			return 0, damagedKeys(err)
		}
		if !outdated {
			return trie.flushes, nil
		}
	}
}

func (s *Store) readMatches(tx *bbolt.Tx, hashes []keyHash, matches []match, found func(i int, entry []byte)) error {
	now, c := s.clock.Now(), sliceCursor{rows: row.InKeys.Of(tx).Cursor()}
	for _, m := range matches {
		if err := c.seek(m.slice, &hashes[m.key]); err != nil {
			return err
		}
		if c.entry != nil && *c.hash == hashes[m.key] && alive(c.entry, s.clock, now) {
			found(m.key, c.entry)
		}
	}
	return nil
}

func damagedKeys(cause error) error {
	return &store.Error{
		Code: store.CodeRecordsDamaged, Err: cause,
		Detail: "the stored data of idempotency keys is damaged, so this one may have been used before; oncelog check tells more",
	}
}
