// Package diagnosis determines why a push (webhook delivery to a URL) is slow or blocked, and writes the
// explanation and advice for the operator. It works on the state that the caller supplies, and does no I/O
// itself.
//
// Start reading at [Push.Diagnose], which picks the cause. The wording is in messages.go.
package diagnosis

import (
	"net/http"
	"time"
)

// minRecordsToBlameTarget is how many different records must fail, with no success in between, before the
// diagnosis blames the target as a whole instead of individual records.
const minRecordsToBlameTarget = 3

// Push is the input of a diagnosis: the settings and runtime state of one push subscription.
type Push struct {
	Topic, Consumer    string
	Concurrency, Limit int
	Rate               float64 // configured limit in requests per second; 0 means unlimited
	MaxAttempts        int     // failures before a record is dead-lettered; 0 if there is no dead-letter topic

	// AcceptedPerSecond is the number of requests per second that the target accepts, and MeanLatency is their
	// mean latency. Zero means unknown.
	AcceptedPerSecond float64
	MeanLatency       time.Duration
	LastAccepted      time.Time // zero if the target has accepted no request since the server started
	LastFailure       Failure
	LastOverload      Failure // the latest failed attempt that made the push subscription slow down

	Overloaded         bool // the push subscription recently slowed down because the target rejected requests
	AtRateLimit        bool // records are ready to send, and only the configured rate limit delays them
	Starved            bool // concurrency is unused, because all pending records wait behind earlier ones with the same key
	CircuitBreakerOpen bool
	GaveUpOnClosed     bool // a closed connection has made a dead letter, so further ones do not until the target responds

	Failing     int     // number of records that are waiting for a retry
	FailedSince int     // number of distinct records that have failed since LastAccepted
	Record      *Record // the record that has been failing the longest, or nil
	Full        *Window // a partition whose in-flight window is full, or nil
	// EndlessWait is set if added partitions wait for Record, whose failures do not count until the target accepts
	// another record, and the push has no other record to try.
	EndlessWait *GrowthWait
	// Busiest returns the record keys with the largest backlog. BusiestFailing considers only keys whose first
	// pending record has failed. Both are functions because they may have to read records from the store.
	Busiest, BusiestFailing func() []Key
}

// Failure describes a failed delivery attempt.
type Failure struct {
	At     time.Time
	Status int    // HTTP status code, or 0 if there was no response
	Result string // outcome for display, such as "503 Service Unavailable"
	Counts bool   // whether the failure counts towards dead-lettering the record

	WasClosed bool // the target closed the connection without a response
}

// Record describes a record whose delivery keeps failing.
type Record struct {
	Partition int
	Offset    int64
	Key       string // empty if the record has no key or has been deleted
	Times     int
	Since     time.Time
	Last      Failure

	WillDeadLetter        bool // the record will be dead-lettered if it keeps failing in the same way
	DeadLetterWriteFailed bool
	HasEarlierUndelivered bool // an earlier record is still undelivered, so seeking past this record would skip both
}

// Window describes a partition whose in-flight window is full, so the push subscription cannot start on later
// records.
type Window struct {
	Partition int
	Records   int
	Busiest   func() []Key
}

// GrowthWait describes what added partitions wait for in the partition of a failing record.
type GrowthWait struct {
	Offset      int64 // the offset that the partition must reach
	Undelivered int   // the number of undelivered records before that offset
}

// Key is a record key and the number of its records that are waiting for delivery.
type Key struct {
	Text    string
	Records int
}

// Verdict is the result of a diagnosis: why a push subscription is slow or blocked, and what to do about it.
// Reason and Advice are complete sentences.
type Verdict struct {
	Cause          string // one of the openapi.Cause constants, or "" if none applies
	Key            string
	Reason, Advice string
}

// Diagnose explains why the push subscription is slow or blocked. If there are several causes, it returns the
// one to fix first.
func (p *Push) Diagnose() Verdict {
	switch {
	case p.Record != nil && p.Record.DeadLetterWriteFailed:
		return p.explainDeadLetterWriteFailure()
	case p.targetFailsAllRecords() && p.LastFailure.Status == http.StatusTooManyRequests:
		return p.explainOverloadedTarget(p.LastFailure)
	case p.targetFailsAllRecords():
		return p.explainFailingTarget()
	case p.Overloaded:
		return p.explainOverloadedTarget(p.LastOverload)
	case p.isSerial() && p.Record != nil && p.Record.Last.Status == http.StatusTooManyRequests:
		return p.explainOverloadedTarget(p.Record.Last)
	case p.Full != nil && (p.Starved || p.Record != nil):
		return p.explainFullInFlightWindow()
	case p.Record != nil:
		return p.explainFailingRecords()
	case p.Limit < p.Concurrency:
		return p.explainOverloadedTarget(p.LastOverload)
	case p.AtRateLimit:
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

// targetAcceptsOtherRecords reports whether the target has accepted any request since p.Record first failed.
func (p *Push) targetAcceptsOtherRecords() bool { return p.LastAccepted.After(p.Record.Since) }

// targetFailsAllRecords reports whether the target appears to fail for every record, not just for some. A lack
// of recent successes does not prove that: when traffic is low, the only requests may be the retries for one
// failing customer.
func (p *Push) targetFailsAllRecords() bool {
	if !p.LastFailure.At.After(p.LastAccepted) {
		return false
	}
	if p.Record == nil {
		return p.CircuitBreakerOpen // no record stays failing if each becomes a dead letter at its first attempt
	}

	// With a concurrency above 1, require several records to be failing at the same time, which means that
	// their keys differ. Records that fail one after another may all belong to one customer.
	several := p.FailedSince >= minRecordsToBlameTarget && (p.isSerial() || p.Failing >= minRecordsToBlameTarget)
	switch p.LastFailure.Status {
	case 0:
		// There was no response, for a reason that no particular record can cause, such as a DNS or connection
		// error.
		if !p.LastFailure.Counts {
			return true
		}
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable,
		http.StatusGatewayTimeout:
		if !p.targetAcceptsOtherRecords() {
			return true
		}
	}
	return several && (p.CircuitBreakerOpen || !p.targetAcceptsOtherRecords())
}

// newVerdict builds the result of a diagnosis. keys lists the record keys to blame, if any, and the result
// reports the first of them.
func newVerdict(cause string, keys []Key, reason string, advice ...string) Verdict {
	v := Verdict{Cause: cause, Reason: reason, Advice: joinSentences(advice...)}
	if len(keys) > 0 {
		v.Key = keys[0].Text
	}
	return v
}
