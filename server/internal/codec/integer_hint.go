package codec

import "regexp"

var (
	quotedNumber       = regexp.MustCompile(`^["']\s*-?\d[\d.]*\s*["']$`)
	numberWithExponent = regexp.MustCompile(`^-?\d+(\.\d*)?[eE][-+ ]?\d+$`) // URL decoding turns 1e+9 into "1e 9".
	numberWithPoint    = regexp.MustCompile(`^-?\d+\.\d*$`)
)

// maxHintedLength bounds the text that [IntegerHint] examines. No program prints a number that long.
const maxHintedLength = 64

// IntegerHint returns advice to append to a "must be an integer" error, for a number that has quotes, an
// exponent or a decimal point. It returns "" for other input.
//
// [ParseInteger] rejects exponents because they often indicate rounding. For example, awk prints the producer
// ID 4599490001 as 4.59949e+09, which may be the ID of another producer.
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
