package push

import "time"

// statsWindowSeconds is the length of the sliding window over which request rates are averaged.
const statsWindowSeconds = 20

// attemptHistory holds the statistics on a worker's recent delivery attempts, which [Worker.Condition] reports. They
// have no effect on delivery.
type attemptHistory struct {
	since   time.Time                         // when the statistics were last reset by a change of settings
	seconds [statsWindowSeconds]attemptCounts // a ring buffer with one entry for each second

	newestAtLastSuccess       int64 // how many requests had been sent when the latest successful response arrived
	failedSinceSuccess        int   // how many distinct records have failed since then
	lastFailure, lastOverload Attempt
}

// attemptCounts counts the delivery attempts that finished within one second.
type attemptCounts struct {
	second            int64 // the second that these counts cover, measured from attemptHistory.since
	accepted, refused int
}

// addSuccess counts a delivered record. requestsSent is how many requests the worker has sent so far.
func (h *attemptHistory) addSuccess(now time.Time, requestsSent int64) {
	h.countsAt(now).accepted++
	h.newestAtLastSuccess, h.failedSinceSuccess = requestsSent, 0
}

// addFailure counts a failed attempt. previous holds the record's earlier failures, or is nil.
func (h *attemptHistory) addFailure(now time.Time, a *Attempt, previous *failingRecord) {
	if a.isOverloadStatus() || a.timedOut {
		h.countsAt(now).refused++
	}

	h.lastFailure = *a
	h.lastFailure.Answer = "" // do not retain the response body, which may quote a record that is later erased

	isAlreadyCounted := previous != nil && previous.newestAtLastFailure > h.newestAtLastSuccess
	if !isAlreadyCounted {
		h.failedSinceSuccess++
	}
}

// countsAt returns the counts of the current second. They replace those of a second that has left the window.
func (h *attemptHistory) countsAt(now time.Time) *attemptCounts {
	second := int64(now.Sub(h.since) / time.Second)
	counts := &h.seconds[second%statsWindowSeconds]
	if counts.second != second {
		*counts = attemptCounts{second: second}
	}
	return counts
}

// requestsPerSecond returns the average rates of successful requests, and of throttled or timed-out requests,
// over the last statsWindowSeconds.
func (h *attemptHistory) requestsPerSecond(now time.Time) (accepted, refused float64) {
	elapsed := now.Sub(h.since)
	firstSecond := max(0, int64(elapsed/time.Second)-statsWindowSeconds+1)
	span := max(1, elapsed.Seconds()-float64(firstSecond))

	for _, counts := range h.seconds {
		if counts.second >= firstSecond {
			accepted += float64(counts.accepted) / span
			refused += float64(counts.refused) / span
		}
	}
	return accepted, refused
}

// hasRecentOverload reports whether an attempt has shown the target to be overloaded within the last statsWindowSeconds.
func (h *attemptHistory) hasRecentOverload(now time.Time) bool {
	endedAt := h.lastOverload.At.Add(h.lastOverload.Duration)
	return now.Sub(endedAt) < statsWindowSeconds*time.Second
}
