package offsets

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Parse parses the text form of a set, such as "12-40,42": ranges in ascending order, separated by commas.
// Ranges may be adjacent, but must not overlap. The empty string is the empty set.
func Parse(text string) (Set, error) { return ParseAtMost(text, math.MaxInt) }

// ParseAtMost parses a set as [Parse] does, but fails as soon as the set exceeds the given number of ranges.
// Adjacent ranges count as one.
func ParseAtMost(text string, ranges int) (Set, error) {
	if text == "" {
		return Set{}, nil
	}

	var b setBuilder
	last, count := int64(-1), 0
	for part := range strings.SplitSeq(text, ",") {
		r, ok := parseRange(part)
		switch {
		case !ok:
			return Set{}, fmt.Errorf("%.50q is neither an offset nor a range of offsets, such as 12-40", part)
		case r.Last < r.First:
			return Set{}, fmt.Errorf("the range %.50s ends before it begins", part)
		case r.First <= last:
			return Set{}, fmt.Errorf("ranges must ascend and must not overlap, but %.50s comes after offset %d",
				part, last)
		case count == 0 || r.First > last+1:
			count++
		}
		if count > ranges {
			return Set{}, fmt.Errorf("there are more than %d ranges", ranges)
		}

		b.addRange(r)
		last = r.Last
	}
	return b.build(), nil
}

func parseRange(text string) (r Range, ok bool) {
	first, last, isRange := strings.Cut(text, "-")
	if !isRange {
		last = first
	}
	if r.First, ok = parseOffset(first); ok {
		r.Last, ok = parseOffset(last)
	}
	return r, ok
}

func parseOffset(text string) (int64, bool) {
	n, err := strconv.ParseUint(text, 10, 63) // unlike ParseInt, ParseUint rejects a leading sign
	return int64(n), err == nil && n <= maxOffset
}

// String returns the set in the shortest form that [Parse] accepts, such as "12-40,42".
func (s Set) String() string {
	var text []byte
	for r := range s.Ranges() {
		if len(text) > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendInt(text, r.First, 10)
		if r.Last > r.First {
			text = strconv.AppendInt(append(text, '-'), r.Last, 10)
		}
	}
	return string(text)
}

// MarshalText returns the text form, so that a struct with a set can be encoded as JSON.
func (s Set) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText parses the text form of a set with [Parse].
func (s *Set) UnmarshalText(text []byte) (err error) {
	*s, err = Parse(string(text))
	return err
}

// Append appends the set's binary encoding to b. Each range is two unsigned varints: the number of offsets
// between the previous range (or offset 0) and this one, and Last minus First. The encoding is stored on disk,
// so it never changes.
func (s Set) Append(b []byte) []byte { return append(b, s.binary...) }

// Size returns the length in bytes of the set's binary encoding, which is also the memory that the set uses.
func (s Set) Size() int { return len(s.binary) }

var errCorrupt = errors.New("the ranges of offsets are damaged")

// Decode decodes the binary encoding of a set. It rejects any input that [Set.Append] could not have produced.
func Decode(data []byte) (Set, error) {
	for rest, after := data, int64(0); len(rest) > 0; {
		gap, n := decodeCanonicalUvarint(rest)
		touchesPrevious := gap == 0 && after > 0
		startsTooHigh := after > maxOffset || gap > uint64(maxOffset-after)
		if n <= 0 || touchesPrevious || startsTooHigh {
			return Set{}, errCorrupt
		}

		first := after + int64(gap)
		more, m := decodeCanonicalUvarint(rest[n:])
		if m <= 0 || more > uint64(maxOffset-first) {
			return Set{}, errCorrupt
		}
		rest, after = rest[n+m:], first+int64(more)+1
	}
	return Set{string(data)}, nil
}

// decodeCanonicalUvarint decodes a varint as [binary.Uvarint] does, but rejects an overlong encoding. Sets are
// compared by their bytes, so overlong varints would make equal sets differ under ==.
func decodeCanonicalUvarint(data []byte) (value uint64, size int) {
	value, size = binary.Uvarint(data)
	if size > 1 && data[size-1] == 0 {
		return 0, 0
	}
	return value, size
}

// rangeCursor iterates over the ranges in a set's binary encoding, which must be valid. Call peek and next only
// while rest is not empty.
type rangeCursor struct {
	rest  string
	after int64 // the offset after the last range that was read
}

func (c *rangeCursor) next() Range {
	gap, rest := consumeVarint(c.rest)
	more, rest := consumeVarint(rest)
	r := Range{c.after + gap, c.after + gap + more}
	c.rest, c.after = rest, r.Last+1
	return r
}

func (c *rangeCursor) peek() Range {
	ahead := *c
	return ahead.next()
}

// skipRangesBelow advances past the ranges that end below offset, and returns their encoded bytes. This loop
// dominates the cost of committing offsets to a large set, so it has a fast path for the common case of a range
// encoded in two bytes.
func (c *rangeCursor) skipRangesBelow(offset int64) string {
	all, size, after := c.rest, 0, c.after
	for size < len(all) {
		gap, more, next := int64(all[size]), int64(all[size+1]), size+2
		if gap|more >= 0x80 {
			var rest string
			gap, rest = consumeVarint(all[size:])
			more, rest = consumeVarint(rest)
			next = len(all) - len(rest)
		}
		if after+gap+more >= offset {
			break
		}
		size, after = next, after+gap+more+1
	}

	c.rest, c.after = all[size:], after
	return all[:size]
}

// consumeVarint decodes the varint at the start of s, which must be valid, and returns it with the rest of s.
func consumeVarint(s string) (n int64, rest string) {
	for i := 0; ; i++ {
		n |= int64(s[i]&0x7f) << (7 * i)
		if s[i] < 0x80 {
			return n, s[i+1:]
		}
	}
}

// setBuilder builds a Set from ranges that are added in ascending order of First. It merges adjacent and
// overlapping ranges.
type setBuilder struct {
	binary     []byte
	after      int64 // the offset after the last encoded range
	pending    Range // the latest range, not encoded yet because the next range may extend it
	hasPending bool
}

func (b *setBuilder) addRange(r Range) {
	switch {
	case r.Last < r.First:
	case b.hasPending && r.First <= b.pending.Last+1:
		b.pending.Last = max(b.pending.Last, r.Last)
	default:
		b.encodePendingRange()
		b.pending, b.hasPending = r, true
	}
}

func (b *setBuilder) encodePendingRange() {
	if b.hasPending {
		b.binary = binary.AppendUvarint(b.binary, uint64(b.pending.First-b.after))
		b.binary = binary.AppendUvarint(b.binary, uint64(b.pending.Last-b.pending.First))
		b.after, b.hasPending = b.pending.Last+1, false
	}
}

func (b *setBuilder) build() Set {
	b.encodePendingRange()
	return Set{string(b.binary)}
}

// addRemainingAndBuild adds the cursor's remaining ranges, and returns the finished set. Each range is encoded
// relative to the end of the previous one. So once the builder and the cursor have reached the same offset, the
// remaining bytes are copied without decoding.
func (b *setBuilder) addRemainingAndBuild(c rangeCursor) Set {
	for c.rest != "" && (!b.hasPending || b.pending.Last+1 != c.after) {
		b.addRange(c.next())
	}
	b.encodePendingRange()
	return Set{string(b.binary) + c.rest}
}
