package push

import (
	"sync/atomic"

	"github.com/oncelog/oncelog/store/fair"
)

// MaxRequests is how many requests the pushes of one server may have under way.
const MaxRequests = 1024

const (
	// modestPermits is how many places a push may have for it to get more while they are short.
	modestPermits = 8
	// The memory of a run in a window, and of a failing record with a usual key.
	windowEntryBytes = 160
	failureBytes     = 200
)

// sharedLimits counts what all pushes of a client have together.
type sharedLimits struct {
	maxPermits, maxMemory int64
	permits, memory       atomic.Int64
}

// hasPermit reports whether a push that has some places may take another. Targets that hang keep their places until the
// timeout, so the last quarter is for pushes that have few, and the last eighth for those that have none. Such a push
// is never refused here, but may have to wait its turn at [Options.Gate].
func (s *sharedLimits) hasPermit(heldByPush int) bool {
	left := s.maxPermits - s.permits.Load()
	return heldByPush == 0 || left > s.maxPermits/4 || heldByPush < modestPermits && left > s.maxPermits/8
}

// hasMemory reports whether the windows of a push that has some memory may grow.
func (s *sharedLimits) hasMemory(usedByPush int64) bool {
	return fair.HasRoom(s.maxMemory, s.memory.Load(), usedByPush)
}
