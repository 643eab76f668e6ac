package push

import (
	"sync/atomic"

	"github.com/oncelog/oncelog/store/fair"
)

// MaxRequests is the default limit on requests in flight across all pushes of one server.
const MaxRequests = 1024

const (
	// modestPermits is the number of requests in flight below which a push may still start more when
	// server-wide permits are scarce.
	modestPermits = 8
	// These are memory estimates in bytes for one entry in the in-flight window, and for one failing record
	// with a typical key.
	windowEntryBytes = 160
	failureBytes     = 200
)

// serverWideLimits tracks the request permits and memory used by all pushes that share a [Client].
type serverWideLimits struct {
	maxPermits, maxMemory int64
	permits, memory       atomic.Int64
}

// hasPermit reports whether a push that holds heldByPush permits may take another. Hanging targets keep their
// permits until the timeout, so the last quarter of all permits is reserved for pushes that hold few, and the
// last eighth for pushes that hold none. A push with no permits is never denied here, but may still have to
// wait at [Options.Gate].
func (s *serverWideLimits) hasPermit(heldByPush int) bool {
	left := s.maxPermits - s.permits.Load()
	return heldByPush == 0 || left > s.maxPermits/4 || heldByPush < modestPermits && left > s.maxPermits/8
}

// hasFreeMemory reports whether a push that already uses usedByPush bytes may grow its in-flight windows.
func (s *serverWideLimits) hasFreeMemory(usedByPush int64) bool {
	return fair.HasRoom(s.maxMemory, s.memory.Load(), usedByPush)
}
