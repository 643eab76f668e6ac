package kafka

import (
	"context"
	"maps"
	"sync"
	"time"
)

// ownerCheckInterval is how long a successful check of an owner stays valid.
const ownerCheckInterval = 2 * time.Second

// verifiedOwners remembers who has recently been found to own a named producer or a consumer. The check before a
// transaction costs several requests, and only keeps strangers from aborting the owner's transactions. Each
// transaction checks the owner again, so an outdated entry lets nobody write.
type verifiedOwners struct {
	mu        sync.Mutex
	checkedAt map[transactionQueueKey]time.Time
}

// verify calls check, unless that has succeeded for the same principal and transactional ID within
// ownerCheckInterval.
func (v *verifiedOwners) verify(transactionalID, principal string, check func() error) error {
	key := transactionQueueKey{transactionalID, principal}
	now := time.Now()

	v.mu.Lock()
	isRecent := ageOf(v.checkedAt[key]) < ownerCheckInterval
	v.mu.Unlock()
	if isRecent {
		return nil
	}

	if err := check(); err != nil {
		return err
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	if v.checkedAt == nil {
		v.checkedAt = map[transactionQueueKey]time.Time{}
	}
	v.checkedAt[key] = now
	return nil
}

func (v *verifiedOwners) deleteOutdated(context.Context) {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.checkedAt, func(_ transactionQueueKey, checkedAt time.Time) bool {
		return ageOf(checkedAt) >= ownerCheckInterval
	})
}
