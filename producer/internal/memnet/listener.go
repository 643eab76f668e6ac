// Package memnet connects HTTP clients and servers in memory, so that tests can run both in a
// [testing/synctest] bubble. Real sockets do not work there, because the fake clock does not advance while a
// goroutine waits for one. Start with [Listen], in listener.go.
package memnet

import (
	"context"
	"net"
	"net/http"
	"sync"
	"syscall"
)

// address is the address of every listener and connection.
var address = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 80}

// A Listener is an in-memory [net.Listener]. Clients connect to it with [Listener.Dial].
type Listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Listen returns a new listener. Call it inside the synctest bubble that uses the listener.
func Listen() *Listener {
	return &Listener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Accept implements [net.Listener].
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close stops accepting connections. Existing connections stay open.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements [net.Listener].
func (*Listener) Addr() net.Addr { return address }

// Dial connects to the listener. It ignores its network and address arguments.
func (l *Listener) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	up, down := newBufferedPipe(), newBufferedPipe()
	select {
	case l.conns <- &conn{in: up, out: down}:
		return &conn{in: down, out: up}, nil
	case <-l.closed:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: address, Err: syscall.ECONNREFUSED}
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Transport returns a transport that sends all requests to the listener. Its goroutines end when the server closes
// their connections.
func (l *Listener) Transport() *http.Transport {
	return &http.Transport{DialContext: l.Dial, MaxIdleConnsPerHost: 256}
}
