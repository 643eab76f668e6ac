package search

import "bytes"

// Joined reports whether punctuation joins the match to a neighbouring word, so that the two form another name or
// address. anna@example.org is joined in mary.anna@example.org and in anna@example.org.uk, but not at the end of a
// sentence. A dot after the match joins only within an email address, so anna is joined in anna.berg@example.org, but
// stands alone in anna.pdf.
//
// plusIsSpace says that the data is a URL-encoded form, in which a plus sign separates words.
func (m Match) Joined(plusIsSpace bool) bool {
	if len(m.After) > 0 {
		next, n := decodeFirstRune(m.After)
		joins := isConnector(next) && (next != '.' || m.isEmailAddress() || startsWithEmailAddress(m.After[n:], plusIsSpace))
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

// startsWithEmailAddress reports whether data begins with the part of an email address before its @, and that sign.
func startsWithEmailAddress(data []byte, plusIsSpace bool) bool {
	const maxLocalPart = 64 // the limit of RFC 5321
	for seen := 0; len(data) > 0 && seen <= maxLocalPart; seen++ {
		r, n := decodeFirstRune(data)
		if r == '@' || r == deeplyEscaped { // the search yields the match again with more escapes decoded
			return true
		}

		isAllowedSign := isConnector(r) || r == '_' || r == '\'' || r == '+' && !plusIsSpace
		if classifyRune(r) == classSeparator && !isAllowedSign {
			return false
		}
		data = data[n:]
	}
	return false
}
