package search

import (
	"cmp"
	"encoding/binary"
	"slices"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// caseFolder gives all forms of a letter the same bytes, and never more than the letter has.
type caseFolder struct {
	letters     *letterVariantTable
	leadBytes   [256]bool // the first bytes of the text's letters outside of ASCII; no other letter can be part of a match
	foldedBytes [256]byte // the folded form of all other bytes
	windows1252 []byte    // by the lowest form of a letter, the byte of windows-1252 to which it is folded, or 0

	automaton ahoCorasick // of the text's spellings, folded
}

// newCaseFolder returns the folder for data in UTF-8.
func newCaseFolder(spellings []string) *caseFolder {
	f := &caseFolder{letters: letterVariants()}
	for c := range f.foldedBytes {
		f.foldedBytes[c] = byte(c)
	}
	copy(f.foldedBytes['a':], f.foldedBytes['A':'Z'+1])
	for _, spelling := range spellings {
		for _, r := range spelling {
			for _, form := range f.letters.variantsOf(r) {
				f.leadBytes[string(form)[0]] = form >= utf8.RuneSelf
			}
		}
	}
	f.buildAutomaton(spellings)
	return f
}

// forWindows1252 returns the folder for data that is not UTF-8, or nil if the text needs none. It folds a letter of
// windows-1252, which includes Latin-1, to one byte, whether the data has the letter as such a byte or in UTF-8. Data
// can mix the two: a browser sends Dvořák from a Latin-1 page with an entity for ř, and a byte for á.
func (f *caseFolder) forWindows1252(spellings []string) *caseFolder {
	const highest = '™' // of the characters in windows-1252
	l := *f
	for _, spelling := range spellings {
		for _, r := range spelling {
			forms := f.letters.variantsOf(r)
			for _, form := range forms {
				b, ok := charmap.Windows1252.EncodeRune(form)
				if !ok || b < utf8.RuneSelf {
					continue
				}
				if l.windows1252 == nil {
					l.windows1252 = make([]byte, highest+1)
				}
				l.windows1252[forms[0]] = cmp.Or(l.windows1252[forms[0]], b)
				l.foldedBytes[b] = l.windows1252[forms[0]]
			}
		}
	}
	if l.windows1252 == nil {
		return nil
	}
	l.buildAutomaton(spellings)
	return &l
}

// buildAutomaton makes the automaton.
func (f *caseFolder) buildAutomaton(spellings []string) {
	var all [][]byte
	for _, spelling := range spellings {
		var text foldedText
		f.fold(&text, []byte(spelling))
		all = append(all, text.bytes)
	}
	f.automaton = newAhoCorasick(all)
}

// foldedText is data after folding.
type foldedText struct {
	bytes []byte
	// droppedAt has an element for each byte by which a letter has become shorter: the index in bytes after that letter.
	droppedAt []int32
}

// droppedBytesBefore returns by how much the data before an index has become shorter, given the result for an index nearby.
func (f *foldedText) droppedBytesBefore(index, near int) int {
	for near < len(f.droppedAt) && int(f.droppedAt[near]) <= index {
		near++
	}
	for near > 0 && int(f.droppedAt[near-1]) > index {
		near--
	}
	return near
}

// fold replaces the contents of to with the folded form of data.
func (f *caseFolder) fold(to *foldedText, data []byte) {
	out, droppedAt := slices.Grow(to.bytes[:0], len(data))[:len(data)], to.droppedAt[:0]
	read, written := 0, 0
	for read < len(data) {
		n := foldASCII(out[written:], data[read:])
		read, written = read+n, written+n
		for stop := min(read+asciiBlockSize, len(data)); read < stop; {
			c := data[read]
			if !f.leadBytes[c] {
				out[written] = f.foldedBytes[c]
				read, written = read+1, written+1
				continue
			}
			taken, made := f.foldLetter(out[written:], data[read:])
			read, written = read+taken, written+made
			for range taken - made {
				droppedAt = append(droppedAt, int32(written))
			}
		}
	}
	to.bytes, to.droppedAt = out[:written], droppedAt
}

// foldLetter folds the first letter of data, or else its first byte. It returns how many bytes it has read and written.
func (f *caseFolder) foldLetter(out, data []byte) (read, written int) {
	r, n := utf8.DecodeRune(data)
	lowest, hasVariants := f.letters.canonicalVariant(r)
	switch {
	case int(lowest) < len(f.windows1252) && f.windows1252[lowest] != 0:
		out[0] = f.windows1252[lowest]
		return n, 1
	case hasVariants:
		return n, utf8.EncodeRune(out, lowest)
	}
	out[0] = f.foldedBytes[data[0]]
	return 1, 1
}

// asciiBlockSize is the number of bytes that foldASCII takes at a time.
const asciiBlockSize = 16

// foldASCII folds data in whole steps for as long as it is ASCII, and returns how many bytes it has written to out.
func foldASCII(out, data []byte) (n int) {
	const tops = 0x8080808080808080
	for ; n+asciiBlockSize <= len(data); n += asciiBlockSize {
		from, to := (*[asciiBlockSize]byte)(data[n:]), (*[asciiBlockSize]byte)(out[n:])
		first, second := binary.LittleEndian.Uint64(from[:8]), binary.LittleEndian.Uint64(from[8:])
		if (first|second)&tops != 0 {
			break
		}
		binary.LittleEndian.PutUint64(to[:8], upperASCII(first))
		binary.LittleEndian.PutUint64(to[8:], upperASCII(second))
	}
	return n
}

// upperASCII turns eight ASCII characters into upper case. Each sum sets the top bit of the bytes from a letter on.
func upperASCII(word uint64) uint64 {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	fromA, afterZ := word+ones*(0x80-'a'), word+ones*(0x80-'z'-1)
	return word ^ (fromA&^afterZ&tops)>>2
}
