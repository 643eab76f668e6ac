package durable

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

// lockMode is how much of a stream's lock a request takes.
type lockMode int64

const (
	shared    lockMode = 1
	exclusive lockMode = 1 << 30
)

// locks has a lock for each topic name that a write is using. The engine knows topics only by name, so without
// the lock a PUT could replace a stream between the check of an append and its commit.
type locks struct {
	mu     sync.Mutex
	byName map[string]*streamLock
}

type streamLock struct {
	*semaphore.Weighted
	users int // that hold it or wait for it; guarded by locks.mu
}

// lock waits for the lock of a name, in the order of arrival.
func (l *locks) lock(ctx context.Context, name string, mode lockMode) (unlock func(), err error) {
	sl := l.use(name, 1)
	if err := sl.Acquire(ctx, int64(mode)); err != nil {
		l.use(name, -1)
		return nil, err
	}
	return func() {
		sl.Release(int64(mode))
		l.use(name, -1)
	}, nil
}

// use changes the number of a lock's users. A lock exists only while it has some.
func (l *locks) use(name string, more int) *streamLock {
	l.mu.Lock()
	defer l.mu.Unlock()
	sl := l.byName[name]
	if sl == nil {
		if l.byName == nil {
			l.byName = map[string]*streamLock{}
		}
		sl = &streamLock{Weighted: semaphore.NewWeighted(int64(exclusive))}
		l.byName[name] = sl
	}
	if sl.users += more; sl.users == 0 {
		delete(l.byName, name)
	}
	return sl
}
