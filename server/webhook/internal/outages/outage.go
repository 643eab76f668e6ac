package outages

import (
	"slices"
	"time"
)

const (
	maxOutages = 10
	// shortOutageThreshold is the outage length below which senders that retry automatically are assumed to
	// lose no webhooks.
	shortOutageThreshold = 5 * time.Minute
	// outageFindingRetention is how long the status page shows an outage after it has ended.
	outageFindingRetention = 24 * time.Hour
)

// outage is a period in which no server was ready, or several such periods that were merged to keep the list short.
type outage struct {
	From   int64 `json:"from"`
	To     int64 `json:"to"`
	Merged bool  `json:"merged,omitempty"`
	// AllShort is true if every outage that was merged into this entry was shorter than shortOutageThreshold,
	// even if the merged period is longer.
	AllShort bool `json:"allShort,omitempty"`
}

// isShort reports whether the outage was short enough for a sender's automatic retries to cover it.
func (o outage) isShort() bool {
	return o.AllShort || o.To-o.From < shortOutageThreshold.Milliseconds()
}

// prependOutage returns a copy of list with a new outage at the front. If the list is full, it drops the oldest
// outage only if the status page no longer shows it, and otherwise merges two outages. This way, a
// crash-looping server cannot force an outage out of the list before an operator has seen it.
func prependOutage(list []outage, newest outage) []outage {
	list = slices.Concat([]outage{newest}, list)
	if len(list) <= maxOutages {
		return list
	}
	if newest.To-list[maxOutages].To > outageFindingRetention.Milliseconds() {
		return list[:maxOutages]
	}

	// Merge the two consecutive outages that are closest in time, but avoid merging a short outage with a long
	// one. Senders' automatic retries cover a short outage, and merging would needlessly add it to the period
	// that must be redelivered by hand.
	cost := func(i int) int64 {
		between := list[i].From - list[i+1].To
		if list[i].isShort() != list[i+1].isShort() {
			return between + outageFindingRetention.Milliseconds()
		}
		return between
	}
	at := 1 // start at 1, so that the newest outage is never merged
	for i := 2; i < maxOutages; i++ {
		if cost(i) <= cost(at) {
			at = i
		}
	}

	newer, older := list[at], list[at+1]
	merged := outage{
		From:     min(older.From, newer.From),
		To:       max(older.To, newer.To),
		Merged:   true,
		AllShort: older.isShort() && newer.isShort(),
	}
	return slices.Replace(list, at, at+2, merged)
}
