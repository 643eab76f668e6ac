package conns

import (
	"bytes"
	"container/list"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"time"
)

// SocketBuffer limits what the system keeps of a connection in each direction, in bytes. It takes twice as much
// memory for it, which counts as the server's in a container. The system's default is several MiB, because one small
// buffer in each round trip is slow over long distances; see transferred.
const SocketBuffer = 128 << 10

// errorResponseWriter writes an answer in place of one of net/http with this status and reason.
type errorResponseWriter = func(w io.Writer, status int, reason, remote string) error

// listener turns the TCP connections of a socket into connections.
type listener struct {
	net.Listener
	refuse errorResponseWriter
}

// Accept implements [net.Listener].
func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok {
		limitSocketBuffers(tcp, SocketBuffer)
		client := tcp.RemoteAddr().(*net.TCPAddr).AddrPort().Addr() //nolint:errcheck,forcetypeassert // a TCPConn has no other
		return &connection{TCPConn: tcp, refuse: l.refuse, clientOrigin: clientOrigin{network: clientNetworkPrefix(client)}}, nil
	}
	return conn, err
}

// connection is an entry of a table. It also replaces the plain text with which net/http refuses a request that is
// not valid HTTP or has too large a header; there is no other way to change those answers. With TLS they stay.
type connection struct {
	*net.TCPConn
	refuse            errorResponseWriter
	writeState        atomic.Uint32 // what the next write is
	closed            atomic.Bool
	writeFailed       atomic.Bool // a write has failed
	resetOnClose      atomic.Bool // closing resets it; see SetLinger
	deliverOnShutdown atomic.Bool // see DeliverRest
	hasLargeBuffers   atomic.Bool // it has large buffers

	table *connectionTable // its lock guards what follows
	clientOrigin
	element  *list.Element // in the table's order
	requests int           // in progress, with valid credentials
	caller   string        // for whom it counts meanwhile
}

// What a write to a connection can be. Only the start of an answer is looked at: further on, there
// may be records that look like one.
const (
	startOfResponse = iota
	restOfResponse
	otherProtocol // not HTTP/1.1, and neither is anything that follows
)

// Read implements [net.Conn].
func (c *connection) Read(b []byte) (int, error) {
	n, err := c.TCPConn.Read(b)
	c.maybeGrowBuffers(n)
	return n, err
}

// Write implements [net.Conn]. Nothing is written after a failure or after Close. Otherwise TLS would wait another five
// seconds to say goodbye to a client that has stopped reading, or would mark an answer that was cut short as complete.
func (c *connection) Write(b []byte) (int, error) {
	if c.writeFailed.Load() || c.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := c.writeReplacingHTTPErrors(b)
	if err != nil {
		c.writeFailed.Store(true)
	}
	return n, err
}

func (c *connection) writeReplacingHTTPErrors(b []byte) (int, error) {
	c.maybeGrowBuffers(len(b))
	if c.writeState.Load() != startOfResponse {
		return c.TCPConn.Write(b)
	}
	line, _, _ := bytes.Cut(b, []byte("\r\n"))
	text, http1 := bytes.CutPrefix(line, []byte("HTTP/1.1 "))
	if !http1 {
		c.writeState.Store(otherProtocol)
		return c.TCPConn.Write(b)
	}
	c.writeState.Store(restOfResponse)
	code, reason, _ := bytes.Cut(text, []byte(" "))
	status, err := strconv.Atoi(string(code))
	if err != nil || status < 400 || bytes.Contains(b, []byte("\r\nX-Request-Id: ")) { // the handler's have one
		return c.TCPConn.Write(b)
	}
	return len(b), c.refuse(c.TCPConn, status, string(reason), c.RemoteAddr().String())
}

// SetLinger is [net.TCPConn.SetLinger]. With 0, the connection can only end with a reset, which tells the client that
// its answer is incomplete. Close still waits until what was written has arrived.
func (c *connection) SetLinger(seconds int) error {
	c.resetOnClose.Store(seconds == 0)
	return c.TCPConn.SetLinger(seconds)
}

// DeliverRest is for an answer that has only a little left to write when the server stops. The system takes that rest at
// once, and [Serve] waits for it to arrive as long as the client keeps reading. After that, the system still sends it,
// unless the connection must end with a reset, or the server's container is gone.
func (c *connection) DeliverRest() {
	c.deliverOnShutdown.Store(true)
	growSendBuffer(c.TCPConn, 2*SocketBuffer)
}

// CloseWrite is [net.TCPConn.CloseWrite], unless the connection must end with a reset: the client would see the orderly
// end first, and stop reading.
func (c *connection) CloseWrite() error {
	if c.resetOnClose.Load() {
		return nil
	}
	return c.TCPConn.CloseWrite()
}

// Close implements [net.Conn]. Answers that the client has not read yet stay in the memory of the system, which
// keeps them for minutes. So the connection counts until they have arrived, and is reset if the client stops
// reading.
func (c *connection) Close() error {
	if c.closed.Swap(true) { // net/http closes some several times
		return net.ErrClosed
	}
	left := unacknowledgedBytes(c.TCPConn)
	if left == 0 {
		defer c.removeFromTable()
		return c.TCPConn.Close()
	}
	go func() {
		defer c.removeFromTable()
		for wait, progress := time.Millisecond, time.Now(); time.Since(progress) < 30*time.Second; wait = min(2*wait, time.Second/4) {
			before := left
			if left = unacknowledgedBytes(c.TCPConn); c.CloseWrite() != nil || left == 0 {
				c.TCPConn.Close() //nolint:errcheck // the client has all
				return
			}
			if left < before {
				wait, progress = time.Millisecond, time.Now()
			}
			time.Sleep(wait)
		}
		c.closeWithReset()
	}()
	return c.SetDeadline(time.Unix(1, 0)) // ends all reads and writes in progress, as closing does
}

// closeWithReset closes the connection and drops what the client has not read yet.
func (c *connection) closeWithReset() {
	_ = c.TCPConn.SetLinger(0)
	_ = c.CloseWrite()
	go c.TCPConn.Close() //nolint:errcheck // it waits for a read in progress, which may have to wait for a processor
}
