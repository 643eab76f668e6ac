package batch

import (
	"bytes"
	"errors"
	"time"
)

// Errors returned by [ParseTime]. The messages have no subject, so that callers can prefix them with the name
// of the invalid field or parameter.
var (
	ErrNotATime = errors.New("is not a time such as 2026-01-02T03:04:05Z")
	ErrNoZone   = errors.New("has no time zone; add Z for UTC, or an offset such as +01:00")
)

// IsInSeconds reports whether a number that should count Unix milliseconds has ten digits, like every time from 2001
// to 2286 in seconds. As milliseconds, it would be a time in early 1970.
func IsInSeconds(timestamp int64) bool { return timestamp >= 1e9 && timestamp < 1e10 }

// ParseTime parses a time as in RFC 3339, or as databases print it: with a space instead of the T, and with a
// zone such as +01, +0100 or UTC, which may follow a space. The seconds may be missing, because Java omits them on
// the full minute. A time without a zone is ambiguous, and refused.
func ParseTime(text []byte) (time.Time, error) {
	const pattern, digits = "0000-00-00T00:00", "0123456789"
	if len(text) < len(pattern) {
		return time.Time{}, ErrNotATime
	}
	hasDate := matchesDigitPattern(text[:10], pattern[:10])
	hasSeparator := text[10] == 'T' || text[10] == 't' || text[10] == ' '
	hasTime := matchesDigitPattern(text[11:16], pattern[11:])
	if !hasDate || !hasSeparator || !hasTime {
		return time.Time{}, ErrNotATime
	}

	zone := text[len(pattern):]
	hasSeconds := hasDigitPatternPrefix(zone, ":00")
	if hasSeconds {
		zone = zone[len(":00"):]
	}
	if hasSeconds && hasDigitPatternPrefix(zone, ".0") {
		zone = bytes.TrimLeft(zone[1:], digits)
	}
	if len(zone) == 0 {
		return time.Time{}, ErrNoZone
	}

	normal := append(make([]byte, 0, 64), text[:len(text)-len(zone)]...)
	normal[10] = 'T'
	if !hasSeconds {
		normal = append(normal, ":00"...)
	}
	normal, ok := appendRFC3339Zone(normal, bytes.TrimPrefix(zone, []byte(" ")))
	var t time.Time
	if !ok || t.UnmarshalText(normal) != nil {
		return time.Time{}, ErrNotATime
	}
	return t, nil
}

// appendRFC3339Zone validates a time zone and appends it to b in RFC 3339 format. It checks the range itself,
// because package time accepts offsets of up to 24:60.
func appendRFC3339Zone(b, zone []byte) (_ []byte, ok bool) {
	switch string(zone) {
	case "Z", "z", "UTC", "GMT", "+0000 UTC":
		return append(b, 'Z'), true
	}
	if len(zone) < len("+00") || zone[0] != '+' && zone[0] != '-' {
		return b, false
	}

	hours, minutes := zone[1:3], []byte("00")
	if len(zone) > len("+00") {
		minutes = bytes.TrimPrefix(zone[3:], []byte(":"))
	}
	isNumeric := matchesDigitPattern(hours, "00") && matchesDigitPattern(minutes, "00")
	ok = isNumeric && string(hours) <= "23" && string(minutes) <= "59"
	return append(append(append(b, zone[:3]...), ':'), minutes...), ok
}

// hasDigitPatternPrefix reports whether the beginning of text matches pattern, as in [matchesDigitPattern].
func hasDigitPatternPrefix(text []byte, pattern string) bool {
	return len(text) >= len(pattern) && matchesDigitPattern(text[:len(pattern)], pattern)
}

// matchesDigitPattern reports whether text matches pattern, in which '0' stands for any digit and every other
// byte for itself.
func matchesDigitPattern(text []byte, pattern string) bool {
	if len(text) != len(pattern) {
		return false
	}
	for i, c := range text {
		isWantedDigit := pattern[i] == '0' && '0' <= c && c <= '9'
		if c != pattern[i] && !isWantedDigit {
			return false
		}
	}
	return true
}
