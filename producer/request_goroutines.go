package producer

import (
	"sync"
	"sync/atomic"
)

// maxIdleRequestGoroutines is how many goroutines may wait for further requests after they have made one.
const maxIdleRequestGoroutines = 16

// requestGoroutines reuses the goroutines that make a producer's requests. A new goroutine has to grow its stack
// several times for one request, which takes about a tenth of the processor time of a small append.
type requestGoroutines struct {
	group   *sync.WaitGroup
	stopped <-chan struct{} // makes the idle goroutines exit

	requests chan func() // is unbuffered, so a send succeeds only if a goroutine is idle
	idle     atomic.Int32
}

func newRequestGoroutines(group *sync.WaitGroup, stopped <-chan struct{}) *requestGoroutines {
	return &requestGoroutines{group: group, stopped: stopped, requests: make(chan func())}
}

// start calls request in another goroutine. It never blocks.
func (g *requestGoroutines) start(request func()) {
	select {
	case g.requests <- request:
	default:
		g.group.Go(func() { g.work(request) })
	}
}

func (g *requestGoroutines) work(request func()) {
	for request != nil {
		request()
		request = g.awaitRequest()
	}
}

// awaitRequest returns nil if the goroutine should exit.
func (g *requestGoroutines) awaitRequest() func() {
	defer g.idle.Add(-1)
	if g.idle.Add(1) > maxIdleRequestGoroutines {
		return nil
	}

	select {
	case request := <-g.requests:
		return request
	case <-g.stopped:
		return nil
	}
}
