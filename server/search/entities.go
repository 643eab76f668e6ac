package search

import (
	"bytes"
	"html"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// longestName is the length of the longest name of an entity, CounterClockwiseContourIntegral.
const longestName = 31

// entity returns the meaning and the length of the HTML entity with which data begins. An ampersand that begins no
// entity means itself. An entity must end in a semicolon: browsers also take &reg without one, but then the query
// a=1&regina@example.org would lose its address.
func entity(data []byte) (meant rune, length int) { return entityNamed(data, nameAt(data[1:])) }

// entityNamed is [entity] for a caller that has found the name already.
func entityNamed(data, name []byte) (meant rune, length int) {
	end := 1 + len(name)
	if len(name) < 2 || end == len(data) || data[end] != ';' {
		return '&', 1
	}
	if name[0] == '#' {
		meant = numbered(name[1:])
	} else {
		meant = named(data[:end+1])
	}
	if meant == 0 {
		return '&', 1
	}
	return meant, end + 1
}

// nameAt returns the beginning of data as far as it could be the name or the number of an entity.
func nameAt(data []byte) []byte {
	data = data[:min(len(data), longestName)]
	for i, c := range data {
		if !inName[c] {
			return data[:i]
		}
	}
	return data
}

// inName has the bytes that can stand between the & and the ; of an entity.
var inName = func() (set [256]bool) {
	for c := range set {
		set[c] = isAlphanumeric(byte(c)) || c == '#'
	}
	return set
}()

func isAlphanumeric(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' || '0' <= c && c <= '9' }

// numbered returns the character with a number such as 235 or xEB, or 0 if there is none.
func numbered(digits []byte) rune {
	base, r := 10, rune(0)
	if digits[0] == 'x' || digits[0] == 'X' {
		base, digits = 16, digits[1:]
	}
	for _, c := range digits {
		digit := int(c - '0')
		if c > '9' {
			digit = int((c|0x20)-'a') + 10
		}
		if r = r*rune(base) + rune(digit); digit >= base || r > unicode.MaxRune {
			return 0
		}
	}
	switch {
	case !utf8.ValidRune(r):
		return 0
	case 0x80 <= r && r <= 0x9f: // HTML gives these numbers the meaning that they have in windows-1252
		return charmap.Windows1252.DecodeByte(byte(r))
	}
	return r
}

// named returns the character of an entity such as &euml;, or 0 if it does not stand for exactly one character.
func named(written []byte) rune {
	switch string(written) { // most entities are one of these, and package html is slow
	case "&amp;":
		return '&'
	case "&lt;":
		return '<'
	case "&gt;":
		return '>'
	case "&quot;":
		return '"'
	}
	meant := html.UnescapeString(string(written))
	if r, n := utf8.DecodeRuneInString(meant); n == len(meant) { // otherwise only a prefix is known, as in &regina;
		return r
	}
	return 0
}

// hasEntityFor reports whether data has an entity for a wanted character, or for a part of another escape, as in
// &amp;euml;. Other entities cannot hide a match, so most HTML need not be decoded and searched a second time.
func hasEntityFor(data []byte, wanted *alphabet) bool {
	for {
		at := bytes.IndexByte(data, '&')
		if at < 0 {
			return false
		}
		name := nameAt(data[at+1:])
		if wanted.onlyASCII && !mayMeanASCII(name) {
			data = data[at+1+len(name):]
			continue
		}
		meant, n := entityNamed(data[at:], name)
		data = data[at+n:]
		if n > 1 && (wanted.has(meant) || mayBeInEscape(meant, data)) {
			return true
		}
	}
}

// mayMeanASCII reports whether the name of an entity is a number, or one of HTML's names for ASCII characters. A
// search for an address looks up no others, so that it stays fast in a text that is full of &eacute;.
func mayMeanASCII(name []byte) bool {
	switch string(name) {
	case "Tab", "NewLine", "excl", "QUOT", "quot", "num", "dollar", "percnt", "AMP", "amp", "apos", "lpar", "rpar",
		"ast", "midast", "plus", "comma", "period", "sol", "colon", "semi", "LT", "lt", "equals", "GT", "gt", "quest",
		"commat", "lbrack", "lsqb", "bsol", "rbrack", "rsqb", "Hat", "UnderBar", "lowbar", "DiacriticalGrave",
		"grave", "lbrace", "lcub", "VerticalLine", "verbar", "vert", "rbrace", "rcub":
		return true
	}
	return len(name) > 0 && name[0] == '#'
}

// mayBeInEscape reports whether a character may be a part of an escape, given what follows it.
func mayBeInEscape(r rune, rest []byte) bool {
	switch r {
	case '\\', '%', '+', '#', ';':
		return true
	case '&':
		rest = rest[len(nameAt(rest)):]
		return len(rest) > 0 && (rest[0] == ';' || rest[0] == '&' || rest[0] == '%' || rest[0] == '\\')
	}
	return r < utf8.RuneSelf && isAlphanumeric(byte(r))
}
