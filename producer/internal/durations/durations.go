// Package durations waits for a [time.Duration], and points out one that was written as a plain number. Go reads such
// a number as nanoseconds, whereas the other clients and Kafka's settings take seconds or milliseconds.
package durations

import (
	"log/slog"
	"time"
)

// IsPlainNumber reports whether d is so short that its author has probably left out the unit.
func IsPlainNumber(d time.Duration) bool { return d > 0 && d < time.Millisecond }

// Describe formats the value of an option for an error message.
func Describe(d time.Duration) string {
	if IsPlainNumber(d) {
		return d.String() + " (a plain number is nanoseconds)"
	}
	return d.String()
}

// WarnIfPlainNumber logs a warning if the value of an option probably lacks its unit.
func WarnIfPlainNumber(log *slog.Logger, option string, d time.Duration) {
	if IsPlainNumber(d) {
		log.Warn("oncelog: an option is below a millisecond; a plain number is nanoseconds, "+
			"so multiply it by a unit such as time.Millisecond",
			slog.String("option", option), slog.String("value", d.String()))
	}
}
