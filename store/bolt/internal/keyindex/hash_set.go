package keyindex

import (
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
)

// Set numbers the hashes of keys in the order in which they are added. The zero value is empty.
//
// A map of this size misses the processor's cache for each key, which was most of the committer's work. Here a new key
// touches only the slots, which are small, and the end of the list.
type Set struct {
	hashes []Hash
	// slots is a table with linear probing that is at most half full. A slot has the tag of a hash in its upper half, and
	// one more than its number in the lower. The first bits of the tag say where it belongs.
	slots []uint64
}

// fingerprintMultiplier is random, so that nobody can choose keys that crowd the same slots.
var fingerprintMultiplier = rand.Uint64() | 1

func fingerprint(h *Hash) uint64 { return binary.BigEndian.Uint64(h[8:]) * fingerprintMultiplier >> 32 }

// NewSet returns a set with room for some hashes. It grows beyond that.
func NewSet(capacity int) Set {
	return Set{hashes: make([]Hash, 0, capacity), slots: make([]uint64, 1<<bits.Len(uint(2*capacity)))}
}

// firstProbeSlot returns the first slot in which a tag may be.
func (s *Set) firstProbeSlot(tag uint64) int { return int(tag * uint64(len(s.slots)) >> 32) }

// findSlot returns the slot that has a hash, or the empty one where it belongs.
func (s *Set) findSlot(h *Hash) *uint64 {
	tag := fingerprint(h)
	for i := s.firstProbeSlot(tag); ; i = (i + 1) & (len(s.slots) - 1) {
		if slot := s.slots[i]; slot == 0 || slot>>32 == tag && s.hashes[uint32(slot)-1] == *h {
			return &s.slots[i]
		}
	}
}

// indexOf returns the number of a hash, or −1.
func (s *Set) indexOf(h *Hash) int {
	if len(s.hashes) == 0 {
		return -1
	}
	return int(uint32(*s.findSlot(h))) - 1
}

// Add returns the number of a hash, and whether it is new.
func (s *Set) Add(h *Hash) (number int, added bool) {
	if 2*len(s.hashes) >= len(s.slots) {
		s.grow()
	}
	slot := s.findSlot(h)
	if added = *slot == 0; added {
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

// reset empties the set. It keeps the memory, unless clearing that would take long for the few keys that it had.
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
