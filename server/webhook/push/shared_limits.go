package push

import (
	"sync/atomic"

	"github.com/oncelog/oncelog/store/fair"
)

// MaxRequests is the default limit on requests in flight across all push subscriptions of one server.
const MaxRequests = 1024

const (
	// modestPermits defines a light user of the server-wide request limit. A worker with fewer requests in
	// flight than this may use capacity that is withheld from busier workers.
	modestPermits = 8
	// These are memory estimates in bytes for one entry in the in-flight window, and for one failing record
	// with a typical key.
	windowEntryBytes = 160
	failureBytes     = 200
)

// serverWideLimits tracks the request permits and memory used by all push subscriptions that share a [Client].
type serverWideLimits struct {
	maxPermits, maxMemory int64
	permits, memory       atomic.Int64
}

// hasPermit reports whether the server-wide limit lets a worker with heldByPush requests in flight start
// another. To keep unresponsive targets from taking all capacity, the last quarter is reserved for workers with
// few requests in flight, and the last eighth for workers with none. The latter always pass this check, and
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
