package push

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Attempt is one request and what came of it.
type Attempt struct {
	At        time.Time
	Duration  time.Duration
	ID        string
	Partition int
	Offset    int64
	Status    int // 0: there was no answer
	// Error says why there was no answer, or why the record could not be stored as a dead letter. It contains
	// no secret.
	Error string
	// Answer is the beginning of the body of a failure, without the push's secrets.
	Answer string
	// GivenUp says that the record has become a dead letter, or was skipped.
	GivenUp bool
	// RetryAt is when the record is sent again; zero if it is done.
	RetryAt time.Time
	// OthersFailing says that the worker is retrying other records.
	OthersFailing bool

	requestNumber int64 // its number; see limit
	retryAfter    time.Duration
	failureClassification
}

// failureClassification is what the rules need to know of a failure, besides its status.
type failureClassification struct {
	noResponseCause string // causeTimeout after the whole request was sent, or causeClosed after any part of it
	timedOut        bool   // whether or not it was sent
	recordSpecific  bool   // the target has shown that it accepts other records; see [Failure]
}

// Why a request has no answer, as a dead letter says it.
const (
	causeTimeout     = "timeout"
	causeClosed      = "closed"
	causeUnreachable = "unreachable"
)

// Delivered reports whether the target has accepted the record.
func (a *Attempt) Delivered() bool { return a.Status/100 == 2 }

// Result says for people what came of the attempt, such as "503 Service Unavailable".
func (a *Attempt) Result() string {
	if a.Status == 0 {
		return a.Error
	}
	status := strings.TrimSpace(strconv.Itoa(a.Status) + " " + http.StatusText(a.Status))
	if a.Error != "" {
		return status + "; " + a.Error
	}
	return status
}

// Counts reports whether a failure may be the record's fault. Other failures would hit any record, so giving
// this one up would not help.
func (a *Attempt) Counts() bool {
	switch a.Status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType,
		http.StatusUnprocessableEntity, http.StatusRequestHeaderFieldsTooLarge, http.StatusInternalServerError:
		return true
	}
	return a.noResponseCause != "" || a.recordSpecific
}

// isOverloadStatus reports whether the target says that it has too much to do.
func (a *Attempt) isOverloadStatus() bool {
	return a.Status == http.StatusTooManyRequests || a.Status == http.StatusServiceUnavailable
}

// isRetryLaterStatus reports whether the target wants the same request again later. That never makes a dead letter.
func (a *Attempt) isRetryLaterStatus() bool {
	return a.isOverloadStatus() || a.Status == http.StatusRequestTimeout
}

// isClientErrorStatus reports whether the status blames the request. That may be about this record, as with a 404 for an unknown
// customer, or about all records, as with a 404 for a wrong URL.
func (a *Attempt) isClientErrorStatus() bool { return a.Status/100 == 4 && !a.isRetryLaterStatus() }

// mayBeRecordSpecific reports whether a failure could be the record's own, as the 502 of a function that throws is.
func (a *Attempt) mayBeRecordSpecific() bool { return a.Status != 0 && !a.isRetryLaterStatus() }

// failureCause describes a failure for a dead letter.
func (a *Attempt) failureCause() string {
	switch {
	case a.Status != 0:
		return strconv.Itoa(a.Status)
	case a.timedOut:
		return causeTimeout
	case a.noResponseCause != "":
		return causeClosed
	}
	return causeUnreachable
}
