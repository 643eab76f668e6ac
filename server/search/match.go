package search

import (
	"bytes"
	"iter"
	"regexp"
	"slices"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/unicode/norm"
)

// Match is one occurrence of a text. Its parts may have had their escapes undone, and are valid until the next match.
// They are not UTF-8 if the data is not.
type Match struct {
	Before, Found, After []byte
}

// Partial reports whether the match may be a part of something else: it adjoins a letter, a digit or a combining
// mark, as cus_17 does in cus_170, or it lies in an escape, as 8217 does in &#8217;. A neighbour counts however it is
// written. Where the data can be read in two ways, the match is partial, because an erasure must not guess.
func (m Match) Partial() bool {
	if m.beginsInJSONEscape() {
		return true
	}
	for near := range m.surroundings() {
		if endsInWord(near.Before) || beginsInWord(near.After) || near.beginsInEscape() ||
			splitsCharacter(near.Before, near.Found) || splitsCharacter(near.Found, near.After) {
			return true
		}
	}
	return false
}

// Accented reports whether what follows the match makes another character of its last one. Rene is such a match in a
// decomposed René, and so is 하나 in a decomposed 하난. In their composed forms, these names do not have the text at all.
func (m Match) Accented() bool {
	found := norm.NFC.Bytes(m.Found)
	for near := range m.surroundings() {
		if !bytes.HasPrefix(norm.NFC.Bytes(slices.Concat(m.Found, near.After)), found) {
			return true
		}
	}
	return false
}

// surroundings yields the match with its nearest neighbours: first as they are, and then each time that a level of
// their escapes is undone. Unlike the search, it goes on until none is left. Otherwise Ren would pass for a whole name
// wherever the é of René is escaped too deeply to be found.
func (m Match) surroundings() iter.Seq[Match] {
	const reach = 256 // bytes; enough for a character under three levels of escapes
	return func(yield func(Match) bool) {
		near := Match{Before: m.Before[max(len(m.Before)-reach, 0):], Found: m.Found, After: m.After[:min(len(m.After), reach)]}
		if !yield(near) {
			return
		}
		near.Before, near.After = slices.Clone(near.Before), slices.Clone(near.After)
		for changed := true; changed; {
			changed = false
			for _, e := range [...]escaping{asJSON, asURL, asHTML} {
				length := len(near.Before) + len(near.After)
				near.Before, near.After = e.undo(near.Before[:0], near.Before), e.undo(near.After[:0], near.After)
				if len(near.Before)+len(near.After) == length {
					continue
				}
				if changed = true; !yield(near) {
					return
				}
			}
		}
	}
}

// foreignEscape matches the beginning of a letter outside of ASCII in notations that the search does not decode:
// =C3=A9 in a mail, and \xC3\xA9, \303\251 or %u00E9 in a log.
var foreignEscape = regexp.MustCompile(`^(=[C-F][0-9A-F]|\\x[c-fC-F][[:xdigit:]]|\\3[0-7]{2}|%u[[:xdigit:]]{4})`)

// beginsInWord reports whether the first visible character of data belongs to a word.
func beginsInWord(data []byte) bool {
	for len(data) > 0 {
		r, n := utf8.DecodeRune(data)
		if n == 1 {
			r = charmap.Windows1252.DecodeByte(data[0])
		}
		if !joins(r) {
			return inWord(r) || foreignEscape.Match(data)
		}
		data = data[n:]
	}
	return false
}

// endsInWord reports whether the last visible character of data belongs to a word.
func endsInWord(data []byte) bool {
	for len(data) > 0 {
		r, n := utf8.DecodeLastRune(data)
		if n == 1 {
			r = charmap.Windows1252.DecodeByte(data[len(data)-1])
		}
		if !joins(r) {
			return inWord(r)
		}
		data = data[:len(data)-n]
	}
	return false
}

// inWord reports whether r is a letter, a digit, an accent that combines with the letter before it, or U+FFFD, which
// programs write for a letter that they could not decode.
func inWord(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.IsMark(r) || r == utf8.RuneError
}

// joins reports whether r is invisible and does not end a word, like a soft hyphen or the joiners in Persian names.
func joins(r rune) bool {
	const zeroWidthSpace = '\u200b'
	return r != zeroWidthSpace && unicode.Is(unicode.Cf, r)
}

// splitsCharacter reports whether a character of UTF-8 begins in left and ends in right. A match in windows-1252 can
// have such an edge in binary data that also has UTF-8.
func splitsCharacter(left, right []byte) bool {
	for taken := 1; taken < utf8.UTFMax && taken <= len(left); taken++ {
		if _, n := utf8.DecodeRune(slices.Concat(left[len(left)-taken:], right[:min(len(right), utf8.UTFMax)])); n > taken {
			return true
		}
	}
	return false
}

// asciiPercent matches what follows the % in the escape of a printable ASCII character. The other escapes are left
// out, because they look like the beginning of many names, as in LIKE '%david%'.
var asciiPercent = regexp.MustCompile(`^[2-7][[:xdigit:]]`)

// beginsInEscape reports whether the match begins inside an entity, or inside a percent escape, as 22123 does in
// %22123%22.
func (m Match) beginsInEscape() bool {
	if bytes.HasSuffix(m.Before, []byte("%")) {
		return asciiPercent.Match(m.Found)
	}
	for _, opening := range []string{"&", "&#"} {
		if bytes.HasSuffix(m.Before, []byte(opening)) {
			_, n := entity(slices.Concat([]byte(opening), m.Found, m.After))
			return n > 1
		}
	}
	return false
}

// jsonStart matches the beginning of JSON that has strings.
var jsonStart = regexp.MustCompile(`^[\s\[]*["{]`)

// beginsInJSONEscape reports whether the match begins inside an escape of JSON, as nanna does in "Dear\nanna". In other
// data, a backslash before a name is more likely what it seems, as in CORP\tom.
func (m Match) beginsInJSONEscape() bool {
	backslashes := len(m.Before) - len(bytes.TrimRight(m.Before, `\`))
	if backslashes%2 == 0 || !jsonStart.Match(m.Before) {
		return false
	}
	_, n := jsonEscape(slices.Concat([]byte(`\`), m.Found))
	return n > 1 && isAlphanumeric(m.Found[0]) // the escapes of a quote or a slash mean what they show
}
