package search

import "bytes"

// Joined reports whether punctuation joins the match to a neighbouring word, so that the two form another name or
// address. anna@example.org is joined in mary.anna@example.org and in anna@example.org.uk, but not at the end of a
// sentence. A dot after any text other than an email address does not join, so Anna stands alone in Anna.pdf.
//
// plusIsSpace says that the data is a URL-encoded form, in which a plus sign separates words.
func (m Match) Joined(plusIsSpace bool) bool {
	if len(m.After) > 0 {
		next, n := decodeFirstRune(m.After)
		joins := isConnector(next) && (next != '.' || m.isEmailAddress())
		if next == '_' || joins && startsWithWordChar(m.After[n:]) {
			return true
		}
	}
	if len(m.Before) == 0 {
		return false
	}

	previous, n := decodeLastRune(m.Before)
	joins := isConnector(previous) || m.continuesEmailAddress(previous, plusIsSpace)
	return previous == '_' || joins && endsWithWordChar(m.Before[:len(m.Before)-n])
}

// isConnector reports whether r makes one name of the words on its two sides.
func isConnector(r rune) bool {
	const hyphen, nonBreakingHyphen = '\u2010', '\u2011'
	return r == '.' || r == '-' || r == hyphen || r == nonBreakingHyphen
}

// continuesEmailAddress reports whether the match is an email address, and the character before it can be part of a
// longer one, as in news+anna@example.org and d'anna@example.org.
func (m Match) continuesEmailAddress(previous rune, plusIsSpace bool) bool {
	isQuoted := bytes.HasPrefix(m.After, []byte("'"))
	isAllowed := previous == '+' && !plusIsSpace || previous == '\'' && !isQuoted
	return isAllowed && m.isEmailAddress()
}

func (m Match) isEmailAddress() bool { return bytes.IndexByte(m.Found, '@') >= 0 }
