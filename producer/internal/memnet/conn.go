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

// A bufferedPipe is one direction of a connection, with an unbounded buffer. The unbuffered [net.Pipe] would
// deadlock when a server responds before it has read the whole request, because both sides would block in a
// write.
type bufferedPipe struct {
	mu       sync.Mutex
	changed  sync.Cond
	unread   bytes.Buffer
	deadline time.Time // read deadline; zero means none

	readerClosed, writerClosed bool
}

func newBufferedPipe() *bufferedPipe {
	p := &bufferedPipe{}
	p.changed.L = &p.mu
	return p
}

// updateAndBroadcast calls f with p.mu held, and then wakes any blocked reader.
func (p *bufferedPipe) updateAndBroadcast(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	p.changed.Broadcast()
}

// waitForChange blocks until the pipe's state changes or the read deadline passes. The caller must hold p.mu.
func (p *bufferedPipe) waitForChange() {
	if !p.deadline.IsZero() {
		timer := time.AfterFunc(time.Until(p.deadline), func() { p.updateAndBroadcast(func() {}) })
		defer timer.Stop()
	}
	p.changed.Wait()
}

// A conn is one end of an in-memory connection. It implements [net.Conn].
type conn struct{ in, out *bufferedPipe }

func (c *conn) Read(b []byte) (int, error) {
	p := c.in
	p.mu.Lock()
	defer p.mu.Unlock()

	for {
		switch {
		case p.readerClosed:
			return 0, net.ErrClosed
		case !p.deadline.IsZero() && time.Until(p.deadline) <= 0:
			return 0, os.ErrDeadlineExceeded
		case p.unread.Len() > 0:
			return p.unread.Read(b)
		case p.writerClosed:
			return 0, io.EOF
		}
		p.waitForChange()
	}
}

func (c *conn) Write(b []byte) (n int, err error) {
	p := c.out
	p.updateAndBroadcast(func() {
		switch {
		case p.writerClosed:
			err = net.ErrClosed
		case p.readerClosed:
			err = &net.OpError{Op: "write", Net: "tcp", Addr: address, Err: syscall.EPIPE}
		default:
			n, err = p.unread.Write(b)
		}
	})
	return n, err
}

// Close closes both directions. The peer can still read the data that was already written.
func (c *conn) Close() error {
	c.in.updateAndBroadcast(func() { c.in.readerClosed = true })
	c.out.updateAndBroadcast(func() { c.out.writerClosed = true })
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.updateAndBroadcast(func() { c.in.deadline = t })
	return nil
}

// SetWriteDeadline does nothing, because a write never waits.
func (*conn) SetWriteDeadline(time.Time) error { return nil }

func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }
func (*conn) LocalAddr() net.Addr             { return address }
func (*conn) RemoteAddr() net.Addr            { return address }
