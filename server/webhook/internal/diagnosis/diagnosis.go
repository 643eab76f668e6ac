// Package diagnosis decides what holds a push up, and says so in words. It works on plain facts, and reads nothing.
package diagnosis

import (
	"net/http"
	"time"
)

// minRecordsToBlameTarget is how many different records must fail, with none accepted, before the target is blamed for all.
const minRecordsToBlameTarget = 3

// Push is what a server knows of a push that it runs.
type Push struct {
	Topic, Consumer    string
	Concurrency, Limit int
	Rate               float64 // 0: none
	MaxAttempts        int     // the failures that make a dead letter; 0: there is no dead-letter topic

	// Accepts is how many requests the target accepts in a second, and Takes how long it needs for one; 0: unknown.
	Accepts      float64
	Takes        time.Duration
	LastAccepted time.Time // zero: it has accepted nothing since the server started
	LastFailure  Failure
	LastOverload Failure // the last one that has slowed the push down

	Overloaded bool // the target's refusals have slowed the push down lately
	AtRate     bool // records wait only for Rate
	Starved    bool // places are free, but all waiting records are behind others of their keys
	Braked     bool

	Failing     int     // records that wait for a retry
	FailedSince int     // different records that have failed since LastAccepted
	Record      *Record // the one that has failed for longest; nil if none fails
	Full        *Window // nil if no window is full
	// Busiest and BusiestFailing return the keys with the most waiting records. They may have to read those records.
	Busiest, BusiestFailing func() []Key
}

// Failure is a failed attempt.
type Failure struct {
	At     time.Time
	Status int    // 0: there was no answer
	Result string // such as "503 Service Unavailable"
	Counts bool   // towards a dead letter
}

// Record is a record that fails.
type Record struct {
	Partition int
	Offset    int64
	Key       string // "": it has none, or was erased
	Times     int
	Since     time.Time
	Last      Failure

	WillGiveUp    bool // it becomes a dead letter if it goes on failing like this
	LetterRefused bool
	BehindOpen    bool // an earlier record is open, which a seek would skip too
}

// Window is a partition's window that has no room.
type Window struct {
	Partition int
	Records   int
	Busiest   func() []Key
}

// Key is a record key with its waiting records.
type Key struct {
	Text    string
	Records int
}

// Verdict says what holds a push up. Reason and Advice are whole sentences.
type Verdict struct {
	Cause          string // as in a finding of the API; "": another
	Key            string
	Reason, Advice string
}

// Diagnose returns the cause that has to be fixed first.
func (p *Push) Diagnose() Verdict {
	switch {
	case p.Record != nil && p.Record.LetterRefused:
		return p.explainRejectedDeadLetter()
	case p.targetFailsAllRecords() && p.LastFailure.Status == http.StatusTooManyRequests:
		return p.explainOverloadedTarget(p.LastFailure)
	case p.targetFailsAllRecords():
		return p.explainFailingTarget()
	case p.Overloaded:
		return p.explainOverloadedTarget(p.LastOverload)
	case p.isSerial() && p.Record != nil && p.Record.Last.Status == http.StatusTooManyRequests:
		return p.explainOverloadedTarget(p.Record.Last)
	case p.Full != nil && (p.Starved || p.Record != nil):
		return p.explainFullWindow()
	case p.Record != nil:
		return p.explainFailingRecords()
	case p.Limit < p.Concurrency:
		return p.explainOverloadedTarget(p.LastOverload)
	case p.AtRate:
		return p.explainRateLimitReached()
	}
	if p.Starved && !p.isSerial() {
		if keys := p.Busiest(); len(keys) > 0 && keys[0].Records > 1 {
			return p.explainHotKey(keys)
		}
	}
	return p.explainLowThroughput()
}

func (p *Push) isSerial() bool { return p.Concurrency <= 1 }

// targetAcceptsOtherRecords reports whether the target has accepted a request since the record first failed.
func (p *Push) targetAcceptsOtherRecords() bool { return p.LastAccepted.After(p.Record.Since) }

// targetFailsAllRecords reports whether the target fails for all records, as far as anybody can tell. That it has accepted
// nothing lately is not enough: on a quiet day, the only requests are the retries for one failing customer.
func (p *Push) targetFailsAllRecords() bool {
	if p.Record == nil || !p.LastFailure.At.After(p.LastAccepted) {
		return false
	}
	// Above concurrency 1, the records that fail at the same time have different keys. Those that fail one after the
	// other may all be one customer's.
	several := p.FailedSince >= minRecordsToBlameTarget && (p.isSerial() || p.Failing >= minRecordsToBlameTarget)
	switch p.LastFailure.Status {
	case 0:
		if !p.LastFailure.Counts { // the request could not even be sent
			return true
		}
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		if !p.targetAcceptsOtherRecords() {
			return true
		}
	}
	return several && (p.Braked || !p.targetAcceptsOtherRecords())
}

// newVerdict names the first of the keys, if there is one.
func newVerdict(cause string, keys []Key, reason string, advice ...string) Verdict {
	v := Verdict{Cause: cause, Reason: reason, Advice: joinSentences(advice...)}
	if len(keys) > 0 {
		v.Key = keys[0].Text
	}
	return v
}
