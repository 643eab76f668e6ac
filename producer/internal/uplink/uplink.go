// Package uplink makes the uploads of a client take turns if its line to the server is thin. Sent all at once, each would
// take longer than the request timeout, so none would ever arrive.
package uplink

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	// firstRoom is how many bytes may be under way before anything is known about the line.
	firstRoom = 512 << 10
	// smallBytes is the size up to which a body weighs little more than its headers, and never waits.
	smallBytes = 1 << 10
	// maxFactor limits the room that one upload can prove. Even a thin line may pass a few packets at full speed.
	maxFactor = 64
)

// ErrStalled says that an upload has waited for a whole timeout in which no other one has arrived.
var ErrStalled = errors.New("the uploads before this one do not get through")

// Line allows as many bytes under way as it is known to carry in a third of the timeout, and always one upload.
type Line struct {
	timeout time.Duration

	mu          sync.Mutex
	waiting     []*upload // the oldest comes first
	underWay    int64
	room        int64
	lastArrival time.Time
	lastRoom    int64 // what the last arrival has shown the line to carry
}

type upload struct {
	bytes    int64
	admitted chan struct{}
}

// New returns the line of a client with a request timeout. If that is 0, no upload waits.
func New(timeout time.Duration) *Line { return &Line{timeout: timeout, room: firstRoom} }

// Enter waits for room for a body. Unless it fails, call leave when the request has ended.
func (l *Line) Enter(ctx context.Context, bytes int) (leave func(arrived bool), err error) {
	if bytes <= smallBytes || l.timeout == 0 {
		return func(bool) {}, nil
	}
	u := &upload{bytes: int64(bytes), admitted: make(chan struct{})}
	l.update(func() { l.waiting = append(l.waiting, u) })
	if err := l.await(ctx, u); err != nil {
		l.update(func() { l.remove(u) })
		return nil, err
	}
	began := time.Now()
	return func(arrived bool) {
		l.update(func() {
			l.remove(u)
			l.learn(u, began, arrived)
		})
	}, nil
}

// Crowded reports whether uploads wait, or will soon have to.
func (l *Line) Crowded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting) > 0 || l.underWay > l.room/2
}

func (l *Line) await(ctx context.Context, u *upload) error {
	for left := l.timeout; left > 0; {
		select {
		case <-u.admitted:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(left):
			l.update(func() { left = l.timeout - time.Since(l.lastArrival) })
		}
	}
	return ErrStalled
}

// update makes a change, and then admits the uploads that have room.
func (l *Line) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	for len(l.waiting) > 0 && (l.underWay == 0 || l.underWay+l.waiting[0].bytes <= l.room) {
		l.underWay += l.waiting[0].bytes
		close(l.waiting[0].admitted)
		l.waiting = l.waiting[1:]
	}
}

func (l *Line) remove(u *upload) {
	if i := slices.Index(l.waiting, u); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	} else {
		l.underWay -= u.bytes
	}
}

// learn adjusts the room after an upload. One that arrives shows a speed that the line has at least. One that fails
// slowly voids what was known before it began.
func (l *Line) learn(u *upload, began time.Time, arrived bool) {
	switch took := max(time.Since(began), time.Millisecond); {
	case arrived:
		l.lastArrival, l.lastRoom = time.Now(), min(u.bytes*int64(l.timeout/took)/3, u.bytes*maxFactor)
		l.room = max(l.room, l.lastRoom)
	case took < l.timeout/2:
	case l.lastArrival.After(began):
		l.room = l.lastRoom
	default:
		l.room = 0
	}
}
