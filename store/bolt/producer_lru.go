package bolt

import (
	"cmp"
	"slices"
)

// arrivals are producers in the order of their newest records. Each append moves its producer to the end, so that
// has to be cheap: the producer leaves a gap, and the gaps are closed when they are half of the list.
type arrivals struct {
	list  []arrival // by offset; the first is never a gap
	count int       // without the gaps
}

// arrival is the offset of a producer's newest record.
type arrival struct{ offset, id int64 }

// gap is the id of an arrival whose producer has moved on or expired.
const gap = -1

// push adds a producer whose newest record is the newest of the partition.
func (q *arrivals) push(a arrival) {
	q.list = append(q.list, a)
	q.count++
}

// remove removes the producer whose newest record is at an offset, and reports whether there was one.
func (q *arrivals) remove(offset int64) bool {
	i, found := slices.BinarySearchFunc(q.list, offset, func(a arrival, offset int64) int { return cmp.Compare(a.offset, offset) })
	if !found || q.list[i].id == gap {
		return false
	}
	q.list[i].id = gap
	if q.count--; len(q.list) > 2*q.count {
		q.list = slices.DeleteFunc(q.list, func(a arrival) bool { return a.id == gap })
		if cap(q.list) > 8*(q.count+1) {
			q.list = slices.Clone(q.list) // many have expired
		}
	}
	q.list = skipGaps(q.list)
	return true
}

// skipGaps returns a list from its first producer on.
func skipGaps(list []arrival) []arrival {
	for len(list) > 0 && list[0].id == gap {
		list = list[1:]
	}
	return list
}

// sortByOffset sorts by one byte of the offsets after the other, which for a million producers takes a
// tenth of the time of a sort that compares. It reuses all.
func sortByOffset(all []arrival) []arrival {
	if len(all) < 2 {
		return all
	}
	top := int64(0)
	for _, a := range all {
		top = max(top, a.offset)
	}
	sorted := make([]arrival, len(all))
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
