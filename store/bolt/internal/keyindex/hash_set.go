package keyindex

import (
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
)

// Set is an open-addressing hash set that numbers key hashes in insertion order. The zero value is empty.
//
// A Go map as large as a memtable causes a CPU cache miss for each key, which would dominate the commit loop's
// time. Inserting into a Set touches only the compact slot array and the end of the list of hashes.
type Set struct {
	hashes []Hash
	// slots is a linear-probing hash table that is at most half full. The upper 32 bits of a slot hold a
	// fingerprint of the hash, and the lower 32 bits hold the index into hashes plus one. The fingerprint's
	// leading bits choose the first slot to probe.
	slots []uint64
}

// fingerprintMultiplier is random, so that a client cannot craft keys that collide in the hash table.
var fingerprintMultiplier = rand.Uint64() | 1

func fingerprint(h *Hash) uint64 { return binary.BigEndian.Uint64(h[8:]) * fingerprintMultiplier >> 32 }

// NewSet returns a set with the given initial capacity. The set grows as needed.
func NewSet(capacity int) Set {
	return Set{hashes: make([]Hash, 0, capacity), slots: make([]uint64, 1<<bits.Len(uint(2*capacity)))}
}

// firstProbeSlot returns the slot at which linear probing starts for a hash's fingerprint.
func (s *Set) firstProbeSlot(tag uint64) int { return int(tag * uint64(len(s.slots)) >> 32) }

// findSlot returns the slot that holds h, or the empty slot where h would be inserted.
func (s *Set) findSlot(h *Hash) *uint64 {
	tag := fingerprint(h)
	for i := s.firstProbeSlot(tag); ; i = (i + 1) & (len(s.slots) - 1) {
		if slot := s.slots[i]; slot == 0 || slot>>32 == tag && s.hashes[uint32(slot)-1] == *h {
			return &s.slots[i]
		}
	}
}

// indexOf returns the insertion index of h, or -1 if h is not in the set.
func (s *Set) indexOf(h *Hash) int {
	if len(s.hashes) == 0 {
		return -1
	}
	return int(uint32(*s.findSlot(h))) - 1
}

// Add inserts h unless it is present. It returns the insertion index of h, and whether h was new.
func (s *Set) Add(h *Hash) (number int, added bool) {
	if 2*len(s.hashes) >= len(s.slots) {
		s.grow()
	}

	slot := s.findSlot(h)
	added = *slot == 0
	if added {
		s.hashes = append(s.hashes, *h)
		*slot = fingerprint(h)<<32 | uint64(len(s.hashes))
	}
	return int(uint32(*slot)) - 1, added
}

func (s *Set) grow() {
	old := s.slots
	s.slots = make([]uint64, max(2*len(old), 16))

	for _, slot := range old {
		if slot == 0 {
			continue
		}
		i := s.firstProbeSlot(slot >> 32)
		for s.slots[i] != 0 {
			i = (i + 1) & (len(s.slots) - 1)
		}
		s.slots[i] = slot
	}
}

// reset empties the set. It keeps the allocated memory, unless the table is so oversized for the keys it held
// that clearing it would be wasteful.
func (s *Set) reset() {
	switch {
	case len(s.hashes) == 0:
	case len(s.slots) > 1024+64*len(s.hashes):
		*s = Set{}
	default:
		s.hashes = s.hashes[:0]
		clear(s.slots)
	}
}
