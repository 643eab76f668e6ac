package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// stream is one direction of a connection. Its buffer has no limit. With [net.Pipe], which has no buffer, a server
// that answers before it has read the whole request would wait for the client, and the client for the server.
type stream struct {
	mu       sync.Mutex
	changed  sync.Cond
	unread   bytes.Buffer
	deadline time.Time // of reads

	readerClosed, writerClosed bool
}

func newStream() *stream {
	s := &stream{}
	s.changed.L = &s.mu
	return s
}

// change calls f under the lock, and wakes the reader.
func (s *stream) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.changed.Broadcast()
}

// wait returns after the next change, or at the deadline. The caller holds mu.
func (s *stream) wait() {
	if !s.deadline.IsZero() {
		timer := time.AfterFunc(time.Until(s.deadline), func() { s.change(func() {}) })
		defer timer.Stop()
	}
	s.changed.Wait()
}

// conn is one end of a connection.
type conn struct{ in, out *stream }

func (c *conn) Read(b []byte) (int, error) {
	s := c.in
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.readerClosed:
			return 0, net.ErrClosed
		case !s.deadline.IsZero() && time.Until(s.deadline) <= 0:
			return 0, os.ErrDeadlineExceeded
		case s.unread.Len() > 0:
			return s.unread.Read(b)
		case s.writerClosed:
			return 0, io.EOF
		}
		s.wait()
	}
}

func (c *conn) Write(b []byte) (n int, err error) {
	s := c.out
	s.change(func() {
		switch {
		case s.writerClosed:
			err = net.ErrClosed
		case s.readerClosed:
			err = &net.OpError{Op: "write", Net: "tcp", Addr: address, Err: syscall.EPIPE}
		default:
			n, err = s.unread.Write(b)
		}
	})
	return n, err
}

// Close lets the other end read what has been written.
func (c *conn) Close() error {
	c.in.change(func() { c.in.readerClosed = true })
	c.out.change(func() { c.out.writerClosed = true })
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.change(func() { c.in.deadline = t })
	return nil
}

// SetWriteDeadline does nothing, because a write never waits.
func (*conn) SetWriteDeadline(time.Time) error { return nil }

func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }
func (*conn) LocalAddr() net.Addr             { return address }
func (*conn) RemoteAddr() net.Addr            { return address }
