package push

import (
	"sync/atomic"

	"github.com/oncelog/oncelog/store/fair"
)

// MaxRequests is how many requests the pushes of one server may have under way.
const MaxRequests = 1024

const (
	// modestPlaces is how many places a push may have for it to get more while they are short.
	modestPlaces = 8
	// The memory of a run in a window, and of a failing record with a usual key.
	runBytes     = 160
	failureBytes = 200
)

// shares counts what all pushes of a client have together.
type shares struct {
	maxPlaces, maxMemory int64
	places, memory       atomic.Int64
}

// hasPlace reports whether a push that has some places may take another. Targets that hang keep their places until the
// timeout, so the last quarter is for pushes that have few, and the last eighth for those that have none. Such a push
// is never refused here, but may have to wait its turn at [Options.Gate].
func (s *shares) hasPlace(own int) bool {
	left := s.maxPlaces - s.places.Load()
	return own == 0 || left > s.maxPlaces/4 || own < modestPlaces && left > s.maxPlaces/8
}

// hasMemory reports whether the windows of a push that has some memory may grow.
func (s *shares) hasMemory(own int64) bool { return fair.HasRoom(s.maxMemory, s.memory.Load(), own) }
