package search

import (
	"cmp"
	"encoding/binary"
	"slices"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// A caseFolder maps all cases and Unicode equivalents of a letter to the same bytes, for one search term. The
// output is never longer than the input.
type caseFolder struct {
	letters *caseFoldingTable
	// leadBytes marks the UTF-8 lead bytes that can start one of the search term's non-ASCII letters, in any
	// case. Other non-ASCII characters cannot be part of a match, so they are not decoded.
	leadBytes [256]bool
	// foldedBytes maps each single byte to its case-folded value.
	foldedBytes [256]byte
	// windows1252 maps a case-folded code point to its Windows-1252 byte, or to 0 if the search term does not
	// need it. It is nil when searching valid UTF-8.
	windows1252 []byte

	automaton ahoCorasick // matches all case-folded Unicode forms of the search term
}

// newCaseFolder returns a caseFolder for finding the given spellings of a search term in UTF-8 data.
func newCaseFolder(spellings []string) *caseFolder {
	f := &caseFolder{letters: sharedFoldingTable()}
	for c := range f.foldedBytes {
		f.foldedBytes[c] = byte(c)
	}
	copy(f.foldedBytes['a':], f.foldedBytes['A':'Z'+1])

	for _, spelling := range spellings {
		for _, r := range spelling {
			for _, form := range f.letters.equivalentRunes(r) {
				f.leadBytes[string(form)[0]] = form >= utf8.RuneSelf
			}
		}
	}

	f.buildAutomaton(spellings)
	return f
}

// newWindows1252Folder returns a caseFolder for searching data that is not valid UTF-8, and so may be
// Windows-1252 or Latin-1. It returns nil if the search term has no non-ASCII character that Windows-1252 can
// encode.
//
// The folder matches such characters in UTF-8 too, because unescaped data can mix both encodings. For example,
// a Latin-1 web form submits Dvořák with a single byte for á, and an HTML entity for ř that is decoded to
// UTF-8.
func (f *caseFolder) newWindows1252Folder(spellings []string) *caseFolder {
	const highest = '™' // the highest code point that Windows-1252 can encode
	l := *f
	for _, spelling := range spellings {
		for _, r := range spelling {
			forms := f.letters.equivalentRunes(r)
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

// buildAutomaton case-folds the spellings of the search term, and builds the Aho-Corasick automaton that
// matches them.
func (f *caseFolder) buildAutomaton(spellings []string) {
	var all [][]byte
	for _, spelling := range spellings {
		var text caseFoldedText
		f.fold(&text, []byte(spelling))
		all = append(all, text.bytes)
	}
	f.automaton = newAhoCorasick(all)
}

// caseFoldedText holds case-folded data, and what is needed to map its indexes back to the original data.
type caseFoldedText struct {
	bytes []byte
	// droppedAt records where case folding shortened the data, as when the two-byte ſ becomes S, so that a
	// match can be located in the original. For each byte lost, it holds the output index just after that
	// letter.
	droppedAt []int32
}

// bytesRemovedBefore returns how many bytes case folding removed before an index in its output. Adding the
// result to index gives the position in the original data. hint is an earlier result for a nearby index, which
// speeds up the lookup.
func (f *caseFoldedText) bytesRemovedBefore(index, hint int) int {
	for hint < len(f.droppedAt) && int(f.droppedAt[hint]) <= index {
		hint++
	}
	for hint > 0 && int(f.droppedAt[hint-1]) > index {
		hint--
	}
	return hint
}

// fold case-folds data into *to, reusing its buffers.
func (f *caseFolder) fold(to *caseFoldedText, data []byte) {
	out := slices.Grow(to.bytes[:0], len(data))[:len(data)]
	droppedAt := to.droppedAt[:0]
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

// foldLetter case-folds the first character of data into out, or only the first byte if the character needs no
// folding. It returns the numbers of bytes read and written.
func (f *caseFolder) foldLetter(out, data []byte) (read, written int) {
	r, n := utf8.DecodeRune(data)
	lowest, hasVariants := f.letters.canonicalRune(r)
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

// foldASCII converts data to upper case in blocks of asciiBlockSize bytes, and stops at the first block that is
// incomplete or not all ASCII. It returns the number of bytes written to out.
func foldASCII(out, data []byte) (n int) {
	const tops = 0x8080808080808080
	for ; n+asciiBlockSize <= len(data); n += asciiBlockSize {
		from, to := (*[asciiBlockSize]byte)(data[n:]), (*[asciiBlockSize]byte)(out[n:])
		first, second := binary.LittleEndian.Uint64(from[:8]), binary.LittleEndian.Uint64(from[8:])
		if (first|second)&tops != 0 {
			break
		}
		binary.LittleEndian.PutUint64(to[:8], toUpperPackedASCII(first))
		binary.LittleEndian.PutUint64(to[8:], toUpperPackedASCII(second))
	}
	return n
}

// toUpperPackedASCII converts eight ASCII bytes, packed into a uint64, to upper case without branching. One
// addition flags the bytes >= 'a', and another the bytes > 'z'. Bytes with only the first flag are lower-case
// letters.
func toUpperPackedASCII(word uint64) uint64 {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	fromA, afterZ := word+ones*(0x80-'a'), word+ones*(0x80-'z'-1)
	return word ^ (fromA&^afterZ&tops)>>2
}
