package webhook

import (
	"context"
	"math"
	"slices"

	"github.com/oncelog/oncelog/store/fair"
)

// exclusiveWeight is the size of each semaphore in retryLocks and resendLocks.
const exclusiveWeight = math.MaxInt32

// retryLocks is a readers-writer lock for each topic. A retry holds it exclusively from reading its records until it
// has closed their dead letters, and erasures share it. So a retry cannot copy a record after it was erased, and two
// retries cannot copy one record to different topics.
type retryLocks struct{ gate *fair.Gate }

func newRetryLocks() retryLocks {
	return retryLocks{fair.NewGate(fair.Limits{Each: exclusiveWeight})}
}

// lockForRetry locks the topics that a retry reads. An empty name, as of a missing dead-letter topic, locks nothing:
// to the gate it is the anonymous caller, for which newRetryLocks sets no limit.
func (l retryLocks) lockForRetry(ctx context.Context, topics ...string) (unlock func(), _ error) {
	var passes []fair.Pass
	unlock = func() {
		for _, pass := range passes {
			pass.Leave()
		}
	}

	slices.Sort(topics) // a fixed order prevents deadlocks
	for _, topic := range slices.Compact(topics) {
		pass, err := l.gate.EnterLane(ctx, topic, "", exclusiveWeight)
		if err != nil {
			unlock()
			return nil, err
		}
		passes = append(passes, pass)
	}
	return unlock, nil
}

// BeginErasure waits until no [Service.Retry] is copying records from a topic, and keeps new ones waiting until end is
// called. Call it before erasing records, and call end after [Service.ForgetErased]. Erasures do not exclude each other.
func (s *Service) BeginErasure(ctx context.Context, topic string) (end func(), _ error) {
	pass, err := s.retryLocks.gate.EnterLane(ctx, topic, "", 1)
	return pass.Leave, err
}
