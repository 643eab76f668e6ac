package window

import (
	"hash/maphash"
	"iter"
)

// recordKeyQueue is a record key that has open records. The window forgets it with the last of them.
type recordKeyQueue struct {
	hash        uint64 // two keys with one hash merely wait for each other
	first, last *sameKeyRun
	openRecords int // open
	// failingSinceAttempt is the firstFailed of the key's first dead letter since its last success, or 0 if it has had none.
	failingSinceAttempt int64
}

// appendToKeyQueue puts a new run behind the others of its key, and reports whether there are none.
func (w *Window) appendToKeyQueue(r *sameKeyRun, keyHash uint64) (isFirst bool) {
	if keyHash == 0 {
		return true
	}
	k := w.keys[keyHash]
	if k == nil {
		k = &recordKeyQueue{hash: keyHash, first: r}
		w.keys[keyHash] = k
	} else {
		k.last.nextOfKey = r
	}
	r.key, k.last = k, r
	k.openRecords++
	return k.first == r
}

// advanceKeyQueue notes that a record of a run has finished, and returns the run with the key's first open record, or nil.
// A run that ends while it is queued stays in the key's list until it is the first, so that nothing has to search for it.
func (w *Window) advanceKeyQueue(r *sameKeyRun) *sameKeyRun {
	k := r.key
	if k == nil {
		return nil
	}
	k.openRecords--
	if k.openRecords == 0 {
		delete(w.keys, k.hash)
		return nil
	}
	for k.first.first > k.first.last {
		k.first = k.first.nextOfKey
	}
	return k.first
}

// GiveUp finishes a record that has become a dead letter, and ignores any other offset. Its key may then be hopeless;
// see [Window.Sheds].
func (w *Window) GiveUp(offset int64) {
	if r := w.runs[offset]; r != nil && r.key != nil && r.failures > 0 && r.key.failingSinceAttempt == 0 {
		r.key.failingSinceAttempt = r.firstFailedAtAttempt
	}
	w.Finish(offset, false)
}

// Sheds reports whether a record that has just failed should become a dead letter without further attempts. That is so
// while the window is full and the record's key is hopeless, because all other keys would otherwise wait for hours.
//
// A key is hopeless from a dead letter until its next success. But an attempt that began after that letter's record first
// failed must have been accepted, so an outage makes no key hopeless.
func (w *Window) Sheds(offset int64) bool {
	r := w.runs[offset]
	return r != nil && r.key != nil && r.key.failingSinceAttempt > 0 && w.newestAcceptedAttempt > r.key.failingSinceAttempt && w.Room() == 0
}

// Key describes the open records of one key.
type Key struct {
	First    int64 // the lowest offset
	Records  int
	Failures int // of the record at First
}

// Keys returns the keys that have open records, in no order.
func (w *Window) Keys() iter.Seq[Key] {
	return func(yield func(Key) bool) {
		for _, k := range w.keys {
			if !yield(Key{First: k.first.first, Records: k.openRecords, Failures: int(k.first.failures)}) {
				return
			}
		}
	}
}

// hashSeed is random, so that no sender can choose keys that wait for another's.
var hashSeed = maphash.MakeSeed()

// hashRecordKey returns 0 only for no key.
func hashRecordKey(key []byte) uint64 {
	if key == nil {
		return 0
	}
	return maphash.Bytes(hashSeed, key) | 1
}
