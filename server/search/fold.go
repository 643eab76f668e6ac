package search

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// alphabet has the characters of a text, in all their cases.
type alphabet struct {
	ascii [utf8.RuneSelf]bool
	// lowest has the lowest code point among the cases of each character outside of ASCII. That is also the shortest
	// in UTF-8.
	lowest    map[rune]rune
	onlyASCII bool // the text itself has no other characters
}

func newAlphabet(spellings []string) alphabet {
	a := alphabet{lowest: map[rune]rune{}, onlyASCII: true}
	for _, spelling := range spellings {
		for _, r := range spelling {
			a.onlyASCII = a.onlyASCII && r < utf8.RuneSelf
			if !a.has(r) {
				a.add(r)
			}
		}
	}
	return a
}

func (a *alphabet) add(r rune) {
	cases := []rune{r}
	for c := unicode.SimpleFold(r); c != r; c = unicode.SimpleFold(c) {
		cases = append(cases, c)
	}
	for _, c := range cases {
		if c < utf8.RuneSelf {
			a.ascii[c] = true
		} else {
			a.lowest[c] = slices.Min(cases)
		}
	}
}

func (a *alphabet) has(r rune) bool {
	if r < utf8.RuneSelf {
		return a.ascii[r]
	}
	return a.lowest[r] != 0
}

// folder gives all cases of a letter one form, which is never longer than the letter. Outside of ASCII it changes
// only the letters of one text, because no other letter can be part of a match, and [unicode.SimpleFold] is slow.
type folder struct {
	lowest map[rune]rune // as in the text's alphabet
	begins [256]bool     // the first bytes of the runes that must be looked up there
	bytes  [256]byte     // the folded form of all other bytes
	legacy bool          // a letter that windows-1252 has is folded to its byte in that encoding

	spellings [][]byte // of the text, folded
}

// newFolder returns the folder for data in UTF-8.
func newFolder(a *alphabet, spellings []string) *folder {
	f := asciiFolder(a)
	for r, lowest := range a.lowest {
		if r != lowest {
			f.begins[string(r)[0]] = true
		}
	}
	f.learn(spellings)
	return f
}

// newLegacyFolder returns the folder for data that is not UTF-8, or nil if the text needs none. It folds a letter of
// windows-1252, which includes Latin-1, to one byte, whether the data has the letter as such a byte or in UTF-8. Data
// can mix the two: a browser sends Dvořák from a Latin-1 page with an entity for ř, and a byte for á.
func newLegacyFolder(a *alphabet, spellings []string) *folder {
	f := asciiFolder(a)
	for r, lowest := range a.lowest {
		f.begins[string(r)[0]] = true
		if b, ok := charmap.Windows1252.EncodeRune(r); ok {
			f.bytes[b], _ = legacyByte(lowest)
			f.legacy = true
		}
	}
	if !f.legacy {
		return nil
	}
	f.learn(spellings)
	return f
}

// legacyByte returns the byte of windows-1252 that stands for all cases of a letter, given the lowest of them.
func legacyByte(lowest rune) (byte, bool) {
	if lowest == 'Ƒ' { // the only letter of which it lacks the lowest case
		lowest = 'ƒ'
	}
	return charmap.Windows1252.EncodeRune(lowest)
}

func asciiFolder(a *alphabet) *folder {
	f := &folder{lowest: a.lowest}
	for c := range f.bytes {
		f.bytes[c] = byte(c)
	}
	copy(f.bytes['a':], f.bytes['A':'Z'+1])
	return f
}

// learn notes the spellings that differ after folding.
func (f *folder) learn(spellings []string) {
	for _, spelling := range spellings {
		f.spellings = append(f.spellings, f.fold(nil, []byte(spelling)))
	}
	slices.SortFunc(f.spellings, bytes.Compare)
	f.spellings = slices.CompactFunc(f.spellings, bytes.Equal)
}

// finds reports whether data has one of the spellings. It folds data into an empty buffer.
func (f *folder) finds(buffer, data []byte) bool {
	folded := f.fold(buffer, data)
	for _, spelling := range f.spellings {
		if contains(folded, spelling) {
			return true
		}
	}
	return false
}

// contains is [bytes.Contains], but faster for an address. That function stops wherever data has the first letter of
// the text, and an @ is much rarer. If data turns out to be full of them, it takes over.
func contains(data, text []byte) bool {
	const bytesPerTry = 32
	if at := bytes.IndexByte(text, '@'); at > 0 {
		for tries := len(data) / bytesPerTry; tries > 0 && len(data) >= len(text); tries-- {
			start := bytes.IndexByte(data[at:], '@')
			if start < 0 || bytes.HasPrefix(data[start:], text) {
				return start >= 0
			}
			data = data[start+1:]
		}
	}
	return bytes.Contains(data, text)
}

// fold appends the folded form of data to an empty buffer. The buffer may be the memory of data.
func (f *folder) fold(buffer, data []byte) []byte {
	buffer = slices.Grow(buffer, len(data))[:len(data)]
	read, written := 0, 0
	for read < len(data) {
		n := foldASCII(buffer[written:], data[read:])
		read, written = read+n, written+n
		for stop := min(read+asciiStep, len(data)); read < stop; {
			if c := data[read]; f.begins[c] {
				folded, n := f.foldFirst(buffer[:written], data[read:])
				read, written = read+n, len(folded)
			} else {
				buffer[written] = f.bytes[c]
				read, written = read+1, written+1
			}
		}
	}
	return buffer[:written]
}

// asciiStep is the number of bytes that foldASCII takes at a time.
const asciiStep = 16

// foldASCII folds data in whole steps for as long as it is ASCII, and returns how many bytes it has written to out.
func foldASCII(out, data []byte) (n int) {
	const tops = 0x8080808080808080
	for ; n+asciiStep <= len(data); n += asciiStep {
		from, to := (*[asciiStep]byte)(data[n:]), (*[asciiStep]byte)(out[n:])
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

// foldFirst appends the folded form of the first letter, or else the first byte, and returns how many bytes it took.
func (f *folder) foldFirst(buffer, data []byte) ([]byte, int) {
	if !f.begins[data[0]] {
		return append(buffer, f.bytes[data[0]]), 1
	}
	r, n := utf8.DecodeRune(data)
	lowest, ok := f.lowest[r]
	if !ok || n == 1 { // a stray byte is not the character U+FFFD
		return append(buffer, f.bytes[data[0]]), 1
	}
	if f.legacy {
		if b, ok := legacyByte(lowest); ok {
			return append(buffer, b), n
		}
	}
	return utf8.AppendRune(buffer, lowest), n
}

// prefix reports whether data begins with a folded text, and how many bytes the text takes there.
func (f *folder) prefix(data, folded []byte) (length int, ok bool) {
	var memory [utf8.UTFMax]byte
	for len(folded) > 0 && length < len(data) {
		letter, n := f.foldFirst(memory[:0], data[length:])
		if !bytes.HasPrefix(folded, letter) {
			return 0, false
		}
		folded, length = folded[len(letter):], length+n
	}
	return length, len(folded) == 0
}
