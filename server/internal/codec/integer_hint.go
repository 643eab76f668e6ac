package codec

import "regexp"

var (
	quotedNumber       = regexp.MustCompile(`^["']\s*-?\d[\d.]*\s*["']$`)
	numberWithExponent = regexp.MustCompile(`^-?\d+(\.\d*)?[eE][-+ ]?\d+$`) // In a query, a plus sign becomes a space.
	numberWithPoint    = regexp.MustCompile(`^-?\d+\.\d*$`)
)

// maxHintedLength bounds the text that [IntegerHint] examines. No program prints a number that long.
const maxHintedLength = 64

// IntegerHint explains why [ParseInteger] rejected input that the client probably considers an integer. The
// result continues a sentence such as "must be an integer", and is "" if there is nothing to add.
//
// An exponent is rejected even if the number is whole: awk prints 4599490001 as 4.59949e+09, which may be the
// ID of another producer.
func IntegerHint[T ~string | ~[]byte](text T) string {
	switch {
	case len(text) > maxHintedLength:
	case quotedNumber.MatchString(string(text)):
		return ", not a string: remove the quotes"
	case numberWithExponent.MatchString(string(text)):
		return ", without an exponent: the number may have been rounded, so send all of its original digits"
	case numberWithPoint.MatchString(string(text)):
		return ", without a decimal point"
	}
	return ""
}
