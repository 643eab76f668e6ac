package main

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// requestsPerSecond is a number of requests a second. 0 means that there is no limit.
type requestsPerSecond float64

// The rates that a server accepts, besides 0.
const (
	minRate requestsPerSecond = 0.001
	maxRate requestsPerSecond = 10_000
)

// ratePattern matches a count, and optionally the time that it is for: "20", "100/m", "10 req/s", "300 per 5 minutes".
// A comma or a space passes only between groups of thousands, because "1,5" is one and a half to many people.
var ratePattern = regexp.MustCompile(`^([1-9]\d{0,2}(?:[,_ ]\d{3})+|\d*\.?\d+(?:e[-+]?\d+)?) ?(?:r|reqs?|requests?)? ?` +
	`(?:(?:/|p|per |an? |every ) ?(\d*\.?\d+)? ?([a-z]+))?$`)

// ambiguousDecimalPattern matches a number such as 5.000, which is five to some people and five thousand to others.
var ambiguousDecimalPattern = regexp.MustCompile(`(?:^|\D)([1-9]\d{0,2})\.(\d{3})(?:\D|$)`)

// rateUnits are the times that a rate may be given for.
var rateUnits = map[string]time.Duration{
	"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day,
}

// UnmarshalText reads a rate as the documentation of an API would state it.
func (r *requestsPerSecond) UnmarshalText(text []byte) error {
	given := strings.ToLower(strings.Join(strings.Fields(string(text)), " "))
	if given == "none" || given == unlimited {
		*r = 0
		return nil
	}
	count, seconds, ok := parseRateParts(given)
	if !ok {
		return fmt.Errorf("%q is not a rate; write requests a second, such as 20 or 0.5, or name the time, such as 100/m, 5000/h or 30/10s", text)
	}
	if parts := ambiguousDecimalPattern.FindStringSubmatch(given); parts != nil {
		return fmt.Errorf("%q is ambiguous; write %s%s if the point separates thousands, or %[2]s.%[3]s0 if it is a decimal point", text, parts[1], parts[2])
	}
	perSecond := requestsPerSecond(count / seconds)
	if count != 0 && (perSecond < minRate || perSecond > maxRate) {
		return fmt.Errorf("%q is not between 0.001 and 10,000 requests a second; 0 means no limit", text)
	}
	*r = perSecond
	return nil
}

// parseRateParts returns the count of a rate, and the time that it is for.
func parseRateParts(text string) (count, seconds float64, ok bool) {
	parts := ratePattern.FindStringSubmatch(text)
	if parts == nil {
		return 0, 0, false
	}
	count, err := strconv.ParseFloat(strings.NewReplacer(",", "", "_", "", " ", "").Replace(parts[1]), 64)
	if err != nil || parts[3] == "" {
		return count, 1, err == nil
	}
	times := 1.0
	if parts[2] != "" {
		times, err = strconv.ParseFloat(parts[2], 64)
	}
	seconds = times * rateUnits[parts[3]].Seconds()
	return count, seconds, err == nil && seconds > 0
}

// String writes the rate for the shortest time that makes its count whole, so that 100/m reads as it was typed.
func (r requestsPerSecond) String() string {
	for _, unit := range []string{"s", "m", "h", "d"} {
		count := float64(r) * rateUnits[unit].Seconds()
		if whole := math.Round(count); math.Abs(count-whole) < 1e-9 {
			return strconv.FormatFloat(whole, 'f', 0, 64) + "/" + unit
		}
	}
	count := strconv.FormatFloat(float64(r), 'f', -1, 64)
	if ambiguousDecimalPattern.MatchString(count) {
		count += "0" // so that it can be typed again
	}
	return count + "/s"
}
