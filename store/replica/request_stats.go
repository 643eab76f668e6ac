package replica

import (
	"errors"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// requestStats counts the requests to a bucket by operation and outcome, and remembers the most recent failure.
type requestStats struct {
	mu       sync.Mutex
	requests map[[2]string]int64 // request counts, keyed by operation and outcome, such as {"put", "ok"}
	failure  failedRequest       // the most recent failed request
}

// A failedRequest describes a bucket request that timed out or returned an error.
type failedRequest struct {
	err     error
	at      time.Time
	ongoing bool // true until a later request to the bucket succeeds
}

// recordRequest counts a bucket request, and remembers it as the latest failure if err is not nil. It returns
// the previous failure.
func (s *requestStats) recordRequest(operation, outcome string, err error) failedRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.failure
	s.requests[[2]string{operation, outcome}]++
	s.failure.ongoing = false
	if err != nil {
		s.failure = failedRequest{err, time.Now(), true}
	}
	return before
}

func (s *requestStats) lastFailure() failedRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// requestCounts returns the bucket request counters for [store.ReplicaStatus], in a fixed order and including
// zeros.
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

// errNoResponse is the error reported for a bucket request that stalled until it timed out.
var errNoResponse = errors.New("it does not answer")

// setOutageStatus records the cause of a bucket outage in status.
func setOutageStatus(status *store.ReplicaStatus, cause error) {
	status.Outage, status.BadCredentials = cause.Error(), describeCredentialsError(cause)
}

// describeCredentialsError returns a fixed message if cause means that the bucket's credentials are expired or
// denied, and "" otherwise. The message contains no details, so it is safe to show to unauthenticated clients.
func describeCredentialsError(cause error) string {
	for _, known := range []error{bucket.ErrExpired, bucket.ErrDenied} {
		if errors.Is(cause, known) {
			return known.Error()
		}
	}
	return ""
}
