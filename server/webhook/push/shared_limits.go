package push

import (
	"sync/atomic"

	"github.com/oncelog/oncelog/store/fair"
)

// MaxRequests is the default limit on requests in flight across all push subscriptions of one server.
const MaxRequests = 1024

const (
	// modestPermits keeps busy workers from starving the others. Once three quarters of the server's request
	// limit are in use, a worker may start a request only if it has fewer than this many in flight.
	modestPermits = 8
	// windowEntryBytes is the estimated memory needed to track one unfinished record.
	windowEntryBytes = 160
	// failureBytes is the estimated memory for the failure history of one record with a typical key.
	failureBytes = 200
)

// serverWideLimits tracks the request permits and memory used by all push subscriptions that share a [Client].
type serverWideLimits struct {
	maxPermits, maxMemory int64
	permits, memory       atomic.Int64
}

// hasPermit reports whether the server-wide request limit lets a worker start another request. heldByPush is
// how many the worker already has in flight.
//
// To keep unresponsive targets from taking all capacity, the last quarter is reserved for workers with few
// requests in flight, and the last eighth for idle workers. An idle worker always passes this check, and
// [Options.Gate] enforces the hard limit.
func (s *serverWideLimits) hasPermit(heldByPush int) bool {
	left := s.maxPermits - s.permits.Load()
	return heldByPush == 0 || left > s.maxPermits/4 || heldByPush < modestPermits && left > s.maxPermits/8
}

// hasFreeMemory reports whether the server-wide memory budget lets a worker that already uses usedByPush bytes
// track more unfinished records.
func (s *serverWideLimits) hasFreeMemory(usedByPush int64) bool {
	return fair.HasRoom(s.maxMemory, s.memory.Load(), usedByPush)
}
