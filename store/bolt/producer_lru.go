package bolt

import (
	"cmp"
	"slices"
)

// producerLRU are producers in the order of their newest records. Each append moves its producer to the end, so that
// has to be cheap: the producer leaves a gap, and the gaps are closed when they are half of the list.
type producerLRU struct {
	list  []lruEntry // by offset; the first is never a gap
	count int        // without the gaps
}

// lruEntry is the offset of a producer's newest record.
type lruEntry struct{ offset, id int64 }

// removedID is the id of an arrival whose producer has moved on or expired.
const removedID = -1

// push adds a producer whose newest record is the newest of the partition.
func (q *producerLRU) push(a lruEntry) {
	q.list = append(q.list, a)
	q.count++
}

// remove removes the producer whose newest record is at an offset, and reports whether there was one.
func (q *producerLRU) remove(offset int64) bool {
	i, found := slices.BinarySearchFunc(q.list, offset, func(a lruEntry, offset int64) int { return cmp.Compare(a.offset, offset) })
	if !found || q.list[i].id == removedID {
		return false
	}
	q.list[i].id = removedID
	if q.count--; len(q.list) > 2*q.count {
		q.list = slices.DeleteFunc(q.list, func(a lruEntry) bool { return a.id == removedID })
		if cap(q.list) > 8*(q.count+1) {
			q.list = slices.Clone(q.list) // many have expired
		}
	}
	q.list = skipRemovedEntries(q.list)
	return true
}

// skipRemovedEntries returns a list from its first producer on.
func skipRemovedEntries(list []lruEntry) []lruEntry {
	for len(list) > 0 && list[0].id == removedID {
		list = list[1:]
	}
	return list
}

// sortByOffset sorts by one byte of the offsets after the other, which for a million producers takes a
// tenth of the time of a sort that compares. It reuses all.
func sortByOffset(all []lruEntry) []lruEntry {
	if len(all) < 2 {
		return all
	}
	top := int64(0)
	for _, a := range all {
		top = max(top, a.offset)
	}
	sorted := make([]lruEntry, len(all))
	for shift := 0; top>>shift > 0; shift += 8 {
		var next [257]int // where the next arrival with this byte goes
		for _, a := range all {
			next[int(byte(a.offset>>shift))+1]++
		}
		for i := range 256 {
			next[i+1] += next[i]
		}
		for _, a := range all {
			at := &next[byte(a.offset>>shift)]
			sorted[*at] = a
			*at++
		}
		all, sorted = sorted, all
	}
	return all
}
