package replica

import (
	"errors"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// requestStats remembers how the requests to a bucket have ended.
type requestStats struct {
	mu       sync.Mutex
	requests map[[2]string]int64 // by operation and outcome
	failure  failedRequest       // the last one
}

// failedRequest is a request that got no answer, or an error.
type failedRequest struct {
	err     error
	at      time.Time
	ongoing bool // no request has been answered since
}

// recordRequest notes a request, which has failed unless err is nil. It returns the last failure before it.
func (s *requestStats) recordRequest(operation, outcome string, err error) failedRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.failure
	s.requests[[2]string{operation, outcome}]++
	if s.failure.ongoing = false; err != nil {
		s.failure = failedRequest{err, time.Now(), true}
	}
	return before
}

func (s *requestStats) lastFailure() failedRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// requestCounts returns the requests for [store.ReplicaStatus].
func (s *requestStats) requestCounts() (out []store.BucketRequests) {
	s.mu.Lock()
	defer s.mu.Unlock()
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
		out = append(out, store.BucketRequests{Operation: k[0], Outcome: k[1], Count: s.requests[k]})
	}
	return out
}

// errNoResponse is the failure of a request that has stalled.
var errNoResponse = errors.New("it does not answer")

// setOutageStatus adds the cause of an outage to a status.
func setOutageStatus(status *store.ReplicaStatus, cause error) {
	status.Outage, status.BadCredentials = cause.Error(), describeCredentialsError(cause)
}

// describeCredentialsError says what is wrong with the credentials, in words that strangers may see; "": the cause is another one.
func describeCredentialsError(cause error) string {
	for _, known := range []error{bucket.ErrExpired, bucket.ErrDenied} {
		if errors.Is(cause, known) {
			return known.Error()
		}
	}
	return ""
}
