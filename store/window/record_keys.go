package window

import (
	"hash/maphash"
	"iter"
)

// perKeyQueue lists the unfinished records that have one record key, in offset order. The window deletes the
// queue when its last record finishes.
type perKeyQueue struct {
	hash        uint64 // hash of the record key; a collision only makes two keys wait for each other
	first, last *sameKeyRange
	openRecords int // number of unfinished records with this key
	// failingSinceAttempt is how many attempts had started in the partition when this key began to fail. It is
	// 0 until one of the key's records is dead-lettered, and again after the key's next success.
	failingSinceAttempt int64
}

// appendToKeyQueue adds a new run of consecutive records to the queue for their record key. It reports whether
// processing may start right away, because no earlier record with that key is unfinished, or there is no key.
func (w *Window) appendToKeyQueue(r *sameKeyRange, keyHash uint64) (isFirst bool) {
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

// advanceKeyQueue is called when a record in r has finished. It returns the next unfinished records with the
// same key, or nil. Finished entries are removed only once they reach the head of the key's queue, which avoids
// a search.
func (w *Window) advanceKeyQueue(r *sameKeyRange) *sameKeyRange {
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

// GiveUp marks a dead-lettered record as complete, as [Window.Finish] does. It also marks the record's key as
// failing, so later records with that key may be dead-lettered without retries; see [Window.ShouldGiveUpEarly].
func (w *Window) GiveUp(offset int64) {
	r := w.runs[offset]
	hasKey := r != nil && r.key != nil
	if hasKey && r.failures > 0 && r.key.failingSinceAttempt == 0 {
		r.key.failingSinceAttempt = r.firstFailedAtAttempt
	}
	w.Finish(offset, false)
}

// isKeyAtFault reports whether a record's failures are due to its key. That is so if both of these hold:
//   - A record with the same key has been dead-lettered, and none has succeeded since.
//   - An attempt that began after the key started failing has succeeded, which rules out a general outage.
func (w *Window) isKeyAtFault(offset int64) bool {
	r := w.runs[offset]
	keyIsFailing := r != nil && r.key != nil && r.key.failingSinceAttempt > 0
	return keyIsFailing && w.newestAcceptedAttempt > r.key.failingSinceAttempt
}

// ShouldGiveUpEarly reports whether a record that has just failed should be dead-lettered without retries. That keeps
// one failing record key from blocking other keys for hours.
//
// It applies if the record's key is at fault, and other keys wait for the record. They do if the window is full, or if
// the record is before awaitedOffset, which the partition must reach before added partitions can start. The server
// reports that offset, which is 0 if no partition waits. Look it up only if [Window.DependsOnAwaitedOffset].
func (w *Window) ShouldGiveUpEarly(offset, awaitedOffset int64) bool {
	if w.Room() == 0 {
		return w.isKeyAtFault(offset)
	}
	return offset < awaitedOffset && w.DependsOnAwaitedOffset(offset)
}

// DependsOnAwaitedOffset reports whether the awaited offset decides the result of [Window.ShouldGiveUpEarly].
func (w *Window) DependsOnAwaitedOffset(offset int64) bool {
	return w.isKeyAtFault(offset) && w.Room() > 0 && !w.hasNewFailingKey()
}

// hasNewFailingKey reports whether a key has begun to fail since the latest success. That success then no longer rules out
// an outage, which must not turn a whole backlog into dead letters.
func (w *Window) hasNewFailingKey() bool {
	for _, k := range w.keys {
		failingSince := k.failingSinceAttempt
		if failingSince == 0 && k.first.failures > 0 {
			failingSince = k.first.firstFailedAtAttempt
		}
		if failingSince >= w.newestAcceptedAttempt {
			return true
		}
	}
	return false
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
