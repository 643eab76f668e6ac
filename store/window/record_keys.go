package window

import (
	"hash/maphash"
	"iter"
)

// perKeyQueue lists the unfinished records that have one record key, in offset order. The window deletes the
// queue when its last record finishes.
type perKeyQueue struct {
	hash        uint64 // hash of the record key; a collision only makes two keys wait for each other
	first, last *sameKeyRecordRun
	openRecords int // number of unfinished records with this key
	// failingSinceAttempt is 0 unless a record with this key has been dead-lettered since the key's last
	// success. It then holds the value of the window's attempt counter when the first such record first failed.
	failingSinceAttempt int64
}

// appendToKeyQueue adds a new run of records to the queue of its record key. It reports whether the run may
// start right away, because it is first in the queue or has no key.
func (w *Window) appendToKeyQueue(r *sameKeyRecordRun, keyHash uint64) (isFirst bool) {
	if keyHash == 0 {
		return true
	}
	k := w.keys[keyHash]
	if k == nil {
		k = &perKeyQueue{hash: keyHash, first: r}
		w.keys[keyHash] = k
	} else {
		k.last.nextOfKey = r
	}
	r.key, k.last = k, r
	k.openRecords++
	return k.first == r
}

// advanceKeyQueue updates a record key's queue after a record of r has finished. It returns the run with the
// key's first unfinished record, or nil. A run that becomes empty in the middle of the queue is removed only
// when it reaches the head, which avoids a search.
func (w *Window) advanceKeyQueue(r *sameKeyRecordRun) *sameKeyRecordRun {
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

// GiveUp finishes a record that has been dead-lettered, and ignores the same offsets as [Window.Finish]. Later
// records with the same key may then be dead-lettered without retries; see [Window.Sheds].
func (w *Window) GiveUp(offset int64) {
	if r := w.runs[offset]; r != nil && r.key != nil && r.failures > 0 && r.key.failingSinceAttempt == 0 {
		r.key.failingSinceAttempt = r.firstFailedAtAttempt
	}
	w.Finish(offset, false)
}

// Sheds reports whether a record that has just failed should be dead-lettered without further attempts. This
// load shedding applies while the window is full and the record's key keeps failing, because all other keys
// would otherwise wait for hours.
//
// A key counts as failing from the time one of its records is dead-lettered until its next success. In
// addition, some attempt that began after that record's first failure must have succeeded, so that a general
// outage does not cause shedding.
func (w *Window) Sheds(offset int64) bool {
	r := w.runs[offset]
	return r != nil && r.key != nil && r.key.failingSinceAttempt > 0 && w.newestAcceptedAttempt > r.key.failingSinceAttempt && w.Room() == 0
}

// Key summarises the unfinished records that have one record key.
type Key struct {
	First    int64 // offset of the key's first unfinished record
	Records  int
	Failures int // number of failed attempts for the key's first unfinished record
}

// Keys iterates over the record keys that have unfinished records, in no particular order.
func (w *Window) Keys() iter.Seq[Key] {
	return func(yield func(Key) bool) {
		for _, k := range w.keys {
			if !yield(Key{First: k.first.first, Records: k.openRecords, Failures: int(k.first.failures)}) {
				return
			}
		}
	}
}

// hashSeed is random, so that a sender cannot craft record keys that collide with another sender's keys and
// block them.
var hashSeed = maphash.MakeSeed()

// hashRecordKey hashes a record key. The result is 0 only for a nil key.
func hashRecordKey(key []byte) uint64 {
	if key == nil {
		return 0
	}
	return maphash.Bytes(hashSeed, key) | 1
}
