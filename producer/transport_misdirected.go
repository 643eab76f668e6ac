package producer

import (
	"net/http"
	"sync/atomic"
)

// A misdirectionTracker moves a client to new connections after a 421 (Misdirected Request).
//
// That status refuses the connection, and not the request (RFC 9110, section 15.5.20). net/http keeps such a
// connection in its pool, where the retries would keep it alive forever.
type misdirectionTracker struct {
	closeIdle     func()
	isMisdirected atomic.Bool
}

// prepare makes req the last request on its connection, if that connection may be a refused one. Closing the idle
// connections is not enough: an HTTP/2 connection with a long poll is never idle, and the client does not close those
// of a program's own transport.
//
// Go 1.28 gives such a request a connection of its own, so a busy HTTP/2 connection stays in use, and further requests
// are refused and retried. The client leaves that connection when its requests in flight have ended. To leave it sooner,
// the client would have to replace the whole transport, which may be the program's.
func (m *misdirectionTracker) prepare(req *http.Request) { req.Close = m.isMisdirected.Load() }

// noteResponse takes the status of req's response. The body of a 421 must be closed by then, so that its connection
// is idle.
func (m *misdirectionTracker) noteResponse(req *http.Request, status int) {
	switch {
	case status == http.StatusMisdirectedRequest:
		m.isMisdirected.Store(true)
		m.closeIdle()
	case req.Close: // a request from before the 421 says nothing about the connections now
		m.isMisdirected.Store(false)
	}
}
