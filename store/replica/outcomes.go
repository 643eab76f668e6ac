package replica

import (
	"errors"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// outcomes remembers how the requests to a bucket have ended.
type outcomes struct {
	mu       sync.Mutex
	requests map[[2]string]int64 // by operation and outcome
	failure  failedRequest       // the last one
}

// failedRequest is a request that got no answer, or an error.
type failedRequest struct {
	err     error
	at      time.Time
	current bool // no request has been answered since
}

// count notes a request, which has failed unless err is nil. It returns the last failure before it.
func (o *outcomes) count(operation, outcome string, err error) failedRequest {
	o.mu.Lock()
	defer o.mu.Unlock()
	before := o.failure
	o.requests[[2]string{operation, outcome}]++
	if o.failure.current = false; err != nil {
		o.failure = failedRequest{err, time.Now(), true}
	}
	return before
}

func (o *outcomes) lastFailure() failedRequest {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failure
}

// counts returns the requests for [store.ReplicaStatus].
func (o *outcomes) counts() (out []store.BucketRequests) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, k := range [][2]string{
		{"put", "ok"},
		{"put", "exists"},
		{"put", "error"},
		{"get", "ok"},
		{"get", "missing"},
		{"get", "error"},
		{"list", "ok"},
		{"list", "error"},
		{"delete", "ok"},
		{"delete", "error"},
		{"upload", "ok"},
		{"upload", "error"},
	} {
		out = append(out, store.BucketRequests{Operation: k[0], Outcome: k[1], Count: o.requests[k]})
	}
	return out
}

// errSilent is the failure of a request that has stalled.
var errSilent = errors.New("it does not answer")

// describeOutage adds the cause of an outage to a status.
func describeOutage(status *store.ReplicaStatus, cause error) {
	status.Outage, status.BadCredentials = cause.Error(), badCredentials(cause)
}

// badCredentials says what is wrong with the credentials, in words that strangers may see; "": the cause is another one.
func badCredentials(cause error) string {
	for _, known := range []error{bucket.ErrExpired, bucket.ErrDenied} {
		if errors.Is(cause, known) {
			return known.Error()
		}
	}
	return ""
}
