package search

import (
	"encoding/binary"
	"slices"
	"unicode"
	"unicode/utf8"
)

// folder gives all cases of a letter one form: the lowest code point among them, which is also the shortest in
// UTF-8. Outside of ASCII it changes only the letters of one text, because no other letter can be part of a match,
// and [unicode.SimpleFold] is slow.
type folder struct {
	lowest map[rune]rune
	begins [256]bool // the first bytes of the runes in lowest
}

func newFolder(text string) folder {
	f := folder{lowest: map[rune]rune{}}
	for _, r := range text {
		cases := []rune{r}
		for c := unicode.SimpleFold(r); c != r; c = unicode.SimpleFold(c) {
			cases = append(cases, c)
		}
		lowest := slices.Min(cases)
		for _, c := range cases {
			if c != lowest && c >= utf8.RuneSelf {
				f.lowest[c], f.begins[string(c)[0]] = lowest, true
			}
		}
	}
	return f
}

// fold appends the folded form of data to an empty buffer. The buffer may be the memory of data.
func (f *folder) fold(buffer, data []byte) []byte {
	const tops = 0x8080808080808080
	for len(data) > 0 {
		for ; len(data) >= 8; data = data[8:] {
			word := binary.LittleEndian.Uint64(data)
			if word&tops != 0 {
				break
			}
			buffer = binary.LittleEndian.AppendUint64(buffer, upperASCII(word))
		}
		for stop := max(len(data)-8, 0); len(data) > stop; {
			var n int
			buffer, n = f.foldFirst(buffer, data)
			data = data[n:]
		}
	}
	return buffer
}

// upperASCII turns eight ASCII characters into upper case. Each sum sets the top bit of the bytes from a letter on.
func upperASCII(word uint64) uint64 {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	fromA, afterZ := word+ones*(0x80-'a'), word+ones*(0x80-'z'-1)
	return word ^ (fromA&^afterZ&tops)>>2
}

// foldFirst appends the folded form of the first letter, or else the first byte, and returns how many bytes it took.
func (f *folder) foldFirst(buffer, data []byte) ([]byte, int) {
	c := data[0]
	if 'a' <= c && c <= 'z' {
		c -= 'a' - 'A'
	} else if f.begins[c] {
		r, n := utf8.DecodeRune(data)
		if lowest, ok := f.lowest[r]; ok {
			return utf8.AppendRune(buffer, lowest), n
		}
	}
	return append(buffer, c), 1
}

// prefix reports whether data begins with a folded text, and how many bytes the text takes there.
func (f *folder) prefix(data, folded []byte) (length int, ok bool) {
	var memory [utf8.UTFMax]byte
	for len(folded) > 0 && length < len(data) {
		letter, n := f.foldFirst(memory[:0], data[length:])
		if len(letter) > len(folded) || string(letter) != string(folded[:len(letter)]) {
			return 0, false
		}
		folded, length = folded[len(letter):], length+n
	}
	return length, len(folded) == 0
}
