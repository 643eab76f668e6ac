package push

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Attempt describes one HTTP request to deliver a record, and its result.
type Attempt struct {
	At        time.Time
	Duration  time.Duration
	ID        string
	Partition int
	Offset    int64
	Status    int // the HTTP status code, or 0 if there was no response
	// Error explains why there was no response, or why the record could not be written to the dead-letter
	// topic. It never contains secrets.
	Error string
	// Answer is the start of the response body of a failed attempt, with the push subscription's secrets
	// redacted.
	Answer string
	// GivenUp is true if the record was dead-lettered or skipped after this attempt.
	GivenUp bool
	// RetryAt is when the record will be retried. It is zero if there will be no retry.
	RetryAt time.Time
	// OthersFailing is true if the worker is also retrying other records.
	OthersFailing bool

	requestNumber int64 // position of this request in the order in which the worker sent its requests
	retryAfter    time.Duration
	failureClassification
}

// failureClassification holds the facts about a failed attempt, other than its status code, that rate limiting
// and dead-lettering depend on.
type failureClassification struct {
	// noResponseCause is causeTimeout if the request was fully sent and then timed out, or causeClosed if the
	// target closed the connection without responding. Otherwise it is empty.
	noResponseCause string
	timedOut        bool // the attempt timed out, whether or not the request had been sent
	recordSpecific  bool // the target has accepted other records meanwhile, so this record is probably at fault
	letterRefused   bool // the record could not be written to the dead-letter topic
}

// These are the reasons why a request got no response, as written in a dead letter's error header.
const (
	causeTimeout     = "timeout"
	causeClosed      = "closed"
	causeUnreachable = "unreachable"
)

// Delivered reports whether the target accepted the record with a 2xx status.
func (a *Attempt) Delivered() bool { return a.Status/100 == 2 }

// Result returns a human-readable outcome of the attempt, such as "503 Service Unavailable".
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

// Counts reports whether a failure counts towards [Target.MaxAttempts], which it does if the record itself may
// have caused it. Other failures would affect any record, so dead-lettering this one would not help.
func (a *Attempt) Counts() bool {
	switch a.Status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType,
		http.StatusUnprocessableEntity, http.StatusRequestHeaderFieldsTooLarge, http.StatusInternalServerError:
		return true
	}
	return a.noResponseCause != "" || a.recordSpecific
}

// WasClosed reports whether the target closed the connection without a response.
func (a *Attempt) WasClosed() bool { return a.noResponseCause == causeClosed }

// isOverloadStatus reports whether the target responded with 429 or 503.
func (a *Attempt) isOverloadStatus() bool {
	return a.Status == http.StatusTooManyRequests || a.Status == http.StatusServiceUnavailable
}

// isRetryLaterStatus reports whether the target responded with 408, 429 or 503. These statuses never cause a
// record to be dead-lettered.
func (a *Attempt) isRetryLaterStatus() bool {
	return a.isOverloadStatus() || a.Status == http.StatusRequestTimeout
}

// isClientErrorStatus reports whether the status is a 4xx other than 408 and 429. Such an error may affect one
// record, like a 404 for an unknown customer, or all records, like a 404 for a wrong URL.
func (a *Attempt) isClientErrorStatus() bool { return a.Status/100 == 4 && !a.isRetryLaterStatus() }

// mayBeCausedByRecord reports whether an error status could have been caused by this particular record. Even a
// 502 qualifies, because a serverless function that throws an exception produces one.
func (a *Attempt) mayBeCausedByRecord() bool { return a.Status != 0 && !a.isRetryLaterStatus() }

// failureCause returns the value for a dead letter's error header: the status code, or the reason why there was
// no response.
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
