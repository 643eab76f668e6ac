package main

import (
	"bytes"
	"cmp"
	"container/list"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// connections limits the connections of a server. At the limit, a new connection replaces another one that
// has no request with valid credentials, and has had none for long. So nobody can keep others out without
// credentials. If all have one, makeRoom has to end one, or the new connection is closed.
type connections struct {
	most     int
	makeRoom func(most int) bool

	mu sync.Mutex
	// order has the connections without such a request, the longest without first, then the mark, and then
	// the others.
	order list.List // of *connection
	mark  *list.Element
	busy  map[string]int // number of connections after the mark, by caller
	large int            // number of connections with large buffers
}

func newConnections(most int, makeRoom func(most int) bool) *connections {
	c := &connections{most: most, makeRoom: makeRoom, busy: map[string]int{}}
	c.mark = c.order.PushBack(nil)
	return c
}

// changed is the ConnState of the [http.Server], whose ConnContext must be that of its handler.
func (c *connections) changed(conn net.Conn, state http.ConnState) {
	own, ok := withoutTLS(conn).(*connection)
	switch {
	case !ok:
	case state == http.StateNew:
		// makeRoom runs without the lock, because it changes the state of other connections.
		if !c.add(own) && (!c.makeRoom(c.most) || c.tooMany()) {
			own.reset()
			own.left()
		}
	case state == http.StateIdle:
		own.next.CompareAndSwap(restOfAnswer, startOfAnswer)
	}
}

// tooMany reports whether too many connections that were cut off have not ended yet.
func (c *connections) tooMany() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.order.Len() > c.most+c.most/8+2
}

// add reports whether there is room for a new connection.
func (c *connections) add(conn *connection) (room bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	room = c.order.Len() <= c.most // the mark counts too
	if !room && c.order.Front() != c.mark {
		c.order.Remove(c.first()).(*connection).reset() //nolint:errcheck,forcetypeassert // only the mark is none
		room = true
	}
	conn.of, conn.at = c, c.order.InsertBefore(conn, c.mark)
	return room
}

// first returns the connection that makes room for a new one. Of those that have been without such a request
// for longest, it is one of the network that has the most of them. Otherwise, somebody who opens thousands a
// second would replace those of clients far away before their first request arrives.
func (c *connections) first() *list.Element {
	type share struct {
		first *list.Element
		size  int
	}
	shares, most := map[netip.Prefix]share{}, share{}
	at := c.order.Front()
	for range 64 {
		if at == c.mark {
			break
		}
		network := at.Value.(*connection).network //nolint:errcheck,forcetypeassert // only the mark is none
		own := shares[network]
		own.first, own.size = cmp.Or(own.first, at), own.size+1
		if shares[network] = own; own.size > most.size {
			most = own
		}
		at = at.Next()
	}
	return most.first
}

// dismiss closes all connections that have no request with valid credentials.
func (c *connections) dismiss() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for at := c.order.Front(); at != c.mark; at = at.Next() {
		at.Value.(*connection).TCPConn.Close() //nolint:errcheck,forcetypeassert // it is given up; only the mark is none
	}
}

// Begin implements [server.Connection]. When only an eighth is left for others, a caller who has half of the connections
// gets no more. Otherwise, one who is never slow for long enough to be disconnected could keep everybody else out. Requests
// that wait leave a quarter, so that their caller can still do something else.
func (c *connection) Begin(caller string, waits bool) bool {
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	own, all, left := c.of.busy[caller], 0, c.of.most/8
	if waits {
		left = c.of.most / 4
	}
	if caller != "" && 2*own >= c.of.most {
		for _, n := range c.of.busy {
			all += n
		}
		if all+left >= c.of.most {
			return false
		}
	}
	c.of.busy[caller], c.busy, c.caller = own+1, true, caller
	c.of.order.MoveToBack(c.at)
	return true
}

// End implements [server.Connection].
func (c *connection) End() {
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	if c.of.busy[c.caller]--; c.of.busy[c.caller] == 0 {
		delete(c.of.busy, c.caller)
	}
	c.busy = false
	c.of.order.MoveBefore(c.at, c.of.mark)
}

// transferred is told of each read and write, in bytes. It gives connections large buffers if they transfer much
// for callers with valid credentials. Only one in 64 can have them, because a client that confirms nothing
// makes the system keep all that is in them.
func (c *connection) transferred(n int) {
	const much = 8 << 10 // TLS transfers at most 16 KiB at a time
	if n < much || c.large.Load() {
		return
	}
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	if c.busy && c.of.large <= c.of.most/64 && !c.closed.Load() && c.large.CompareAndSwap(false, true) {
		c.of.large++
		growBuffers(c.TCPConn)
	}
}

// Close implements [net.Conn]. Answers that the client has not read yet stay in the memory of the system, which
// keeps them for minutes. So the connection counts until they have arrived, and is reset if the client stops
// reading.
func (c *connection) Close() error {
	if c.closed.Swap(true) { // net/http closes some several times
		return net.ErrClosed
	}
	left := unconfirmed(c.TCPConn)
	if left == 0 {
		defer c.left()
		return c.TCPConn.Close()
	}
	go func() {
		defer c.left()
		for wait := time.Millisecond; wait < 30*time.Second; wait *= 2 {
			// Closing one direction fails when the client has reset the connection.
			before := left
			if left = unconfirmed(c.TCPConn); c.CloseWrite() != nil || left == 0 {
				c.TCPConn.Close() //nolint:errcheck // the client has all
				return
			}
			if left < before {
				wait = time.Millisecond
			}
			time.Sleep(wait)
		}
		c.reset()
	}()
	return c.SetDeadline(time.Unix(1, 0)) // ends all reads and writes in progress, as closing does
}

// reset closes the connection and drops what the client has not read yet.
func (c *connection) reset() {
	_ = c.SetLinger(0)
	_ = c.CloseWrite()
	go c.TCPConn.Close() //nolint:errcheck // it waits for a read in progress, which may have to wait for a processor
}

// left records that the connection has ended.
func (c *connection) left() {
	if c.of == nil { // the server was closed before it was counted
		return
	}
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	c.of.order.Remove(c.at)
	if c.large.CompareAndSwap(true, false) {
		c.of.large--
	}
}

// refuse writes an answer in place of one with this status and reason.
type refuse func(w io.Writer, status int, reason, remote string) error

// connection replaces the answers that net/http gives by itself: it refuses requests that are not
// valid HTTP, or have too large a header, in plain text. It offers no other way to change that.
// Connections with TLS keep them. A [listener] makes it.
type connection struct {
	*net.TCPConn
	refuse refuse
	next   atomic.Uint32 // what the next write is

	network netip.Prefix // of the client
	closed  atomic.Bool
	of      *connections
	at      *list.Element // in its order
	busy    bool          // it has a request with valid credentials; of.mu guards this
	caller  string        // of that request
	large   atomic.Bool   // it has large buffers
}

// What a write to a connection can be. Only the start of an answer is looked at: further on, there
// may be records that look like one.
const (
	startOfAnswer = iota
	restOfAnswer
	otherProtocol // HTTP/1.0 or TLS, and so is all that follows
)

// Read implements [net.Conn].
func (c *connection) Read(b []byte) (int, error) {
	n, err := c.TCPConn.Read(b)
	c.transferred(n)
	return n, err
}

// Write implements [net.Conn].
func (c *connection) Write(b []byte) (int, error) {
	c.transferred(len(b))
	if c.next.Load() != startOfAnswer {
		return c.TCPConn.Write(b)
	}
	line, _, _ := bytes.Cut(b, []byte("\r\n"))
	text, http1 := bytes.CutPrefix(line, []byte("HTTP/1.1 "))
	if !http1 {
		c.next.Store(otherProtocol)
		return c.TCPConn.Write(b)
	}
	c.next.Store(restOfAnswer)
	code, reason, _ := bytes.Cut(text, []byte(" "))
	status, err := strconv.Atoi(string(code))
	if err != nil || status < 400 || bytes.Contains(b, []byte("\r\nX-Request-Id: ")) { // the handler's have one
		return c.TCPConn.Write(b)
	}
	return len(b), c.refuse(c.TCPConn, status, string(reason), c.RemoteAddr().String())
}
