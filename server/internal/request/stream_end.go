package request

import (
	"context"
	"crypto/tls"
	"net"
	"time"
)

// drainGracePeriod is how long an export or event stream may keep writing after shutdown begins. That is enough
// to notify a client that is reading. Without this limit, a client that is not reading would delay shutdown for
// the whole write timeout.
const drainGracePeriod = 2 * time.Second

// EndsAtDrain marks a streaming response, such as an export or event stream, that shutdown interrupts instead
// of waiting for. Its writes fail drainGracePeriod after shutdown begins. The route must have [Rule.Stream]
// set.
func (x *Exchange) EndsAtDrain() { x.endsAtDrain.Store(true) }

// applyShutdownDeadlineToStreams runs when shutdown begins, and shortens the deadline of writes already in progress on
// exports and event streams. extendWriteDeadline does the same for later writes.
func (p *Pipeline) applyShutdownDeadlineToStreams() {
	p.waiting.mu.Lock()
	defer p.waiting.mu.Unlock()
	for _, requests := range p.waiting.callers {
		for _, x := range requests {
			x.applyShutdownDeadline()
		}
	}
}

// applyShutdownDeadline sets the write deadline to the end of the shutdown grace period, if the server is shutting
// down and the response was marked by EndsAtDrain. Any goroutine may call it.
func (x *Exchange) applyShutdownDeadline() {
	if p := x.pipeline; x.endsAtDrain.Load() && p.config.Draining.Err() != nil {
		x.setWriteDeadline(p.drainDeadline())
	}
}

// HasLastLine marks a streaming response that ends with a warning line if shutdown interrupts it. The
// connection then buffers and delivers that line even to a client too slow to read it within drainGracePeriod.
// Call ended after the last [Exchange.Push].
func (x *Exchange) HasLastLine() (ended func()) {
	conn, ok := x.underlyingConn().(interface{ DeliverRest() })
	if !ok {
		return func() {}
	}
	draining := x.pipeline.config.Draining
	stop := context.AfterFunc(draining, conn.DeliverRest)
	return func() {
		// The response may finish before the AfterFunc callback has run, so call DeliverRest here as well.
		if stop(); draining.Err() != nil {
			conn.DeliverRest()
		}
	}
}

// underlyingConn returns the request's network connection underneath any TLS layer, or nil if the request's
// context does not carry one.
func (x *Exchange) underlyingConn() net.Conn {
	conn, _ := x.request.Context().Value(connContextKey{}).(net.Conn)
	if secure, ok := conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return conn
}

// resettableTCPConn has the methods needed to close a connection with a TCP reset. Both [net.TCPConn] and its wrapper in
// package conns implement it.
type resettableTCPConn interface {
	SetLinger(seconds int) error
	Close() error
}

// ResetUnlessComplete lets an HTTP/1.0 client detect that a response without a Content-Length was truncated.
// HTTP/1.0, which nginx uses by default, ends such a response by closing the connection, and a server crash
// looks the same. So until end reports a complete response, closing the connection sends a TCP reset. Call end
// after the last [Exchange.Push].
func (x *Exchange) ResetUnlessComplete() (end func(complete bool)) {
	tcp, ok := x.underlyingConn().(resettableTCPConn)
	if !ok || x.request.ProtoAtLeast(1, 1) {
		return func(bool) {}
	}
	_ = tcp.SetLinger(0) // fails only if the connection is closed
	return func(complete bool) {
		// If nothing has been written yet, an error response with a Content-Length follows, which needs no
		// reset.
		if complete || !x.Begun() {
			_ = tcp.SetLinger(-1) // close normally, because a TCP reset would discard data that the client has not read
		} else {
			_ = tcp.Close() // bypass TLS, whose close_notify would make the response look complete
		}
	}
}
