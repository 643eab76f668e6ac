package request

import (
	"context"
	"crypto/tls"
	"net"
	"time"
)

// drainGracePeriod is how long an export or an event stream may still write when the server drains. That is enough to tell
// a client that reads. One that does not read would otherwise delay the stop for the whole write timeout.
const drainGracePeriod = 2 * time.Second

// EndsAtDrain marks an answer that the server does not complete when it drains: an export or an event stream. Its writes
// fail after drainGrace. The route's rule must have Stream.
func (x *Exchange) EndsAtDrain() { x.endsAtDrain.Store(true) }

// applyDrainDeadlineToAll limits the writes that are in progress when the server begins to drain; extendWrite limits later ones.
func (p *Pipeline) applyDrainDeadlineToAll() {
	p.waiting.mu.Lock()
	defer p.waiting.mu.Unlock()
	for _, requests := range p.waiting.callers {
		for _, x := range requests {
			x.applyDrainDeadline()
		}
	}
}

// applyDrainDeadline sets the deadline for writes to the end of drainGrace, if that applies. Any goroutine may call it.
func (x *Exchange) applyDrainDeadline() {
	if p := x.pipeline; x.endsAtDrain.Load() && p.config.Draining.Err() != nil {
		x.setWriteDeadline(p.drainDeadline())
	}
}

// HasLastLine marks an answer that ends with a warning if the server drains. However slow the client is, that line must
// reach it, and drainGrace alone would not ensure that. Call ended after the last Push.
func (x *Exchange) HasLastLine() (ended func()) {
	conn, ok := x.underlyingConn().(interface{ DeliverRest() })
	if !ok {
		return func() {}
	}
	draining := x.pipeline.config.Draining
	stop := context.AfterFunc(draining, conn.DeliverRest)
	return func() {
		if stop(); draining.Err() != nil { // the answer may have been quicker than the goroutine of AfterFunc
			conn.DeliverRest()
		}
	}
}

// underlyingConn returns the connection beneath any TLS, or nil if that is not known.
func (x *Exchange) underlyingConn() net.Conn {
	conn, _ := x.request.Context().Value(connContextKey{}).(net.Conn)
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return conn
}

// tcpConn is what [net.TCPConn] has in common with the connections of package conns.
type tcpConn interface {
	SetLinger(seconds int) error
	Close() error
}

// ResetUnlessComplete lets a client notice if an answer without a length is cut short. HTTP/1.0, which nginx speaks by
// default, marks the end of an answer only by closing the connection, and the system also closes it when the server
// crashes. So until end is called, closing resets the connection instead. Call end after the last Push.
func (x *Exchange) ResetUnlessComplete() (end func(complete bool)) {
	tcp, ok := x.underlyingConn().(tcpConn)
	if !ok || x.request.ProtoAtLeast(1, 1) {
		return func(bool) {}
	}
	_ = tcp.SetLinger(0) // fails only if the connection is closed
	return func(complete bool) {
		if complete || !x.Begun() { // a problem has a length
			_ = tcp.SetLinger(-1) // a reset would drop what the client has not read yet
		} else {
			_ = tcp.Close() // beneath TLS, whose own closing would mark the answer as complete
		}
	}
}
