package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"os"
)

// listener is a listening socket.
type listener struct {
	net.Listener
	scheme string
	file   string // contains the URL while the server runs; "": no file
	wrote  bool   // the file has been written
	refuse refuse // nil: net/http answers in its own way
}

// socketBuffer limits what the system keeps of a connection in each direction, in bytes. It takes twice as much
// memory for it, which counts as the server's in a container. By default it is several MiB, because one small
// buffer in each round trip is slow over long distances; see transferred.
const socketBuffer = 128 << 10

// Accept implements [net.Listener].
func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok && l.refuse != nil {
		limitBuffers(tcp, socketBuffer)
		client := tcp.RemoteAddr().(*net.TCPAddr).AddrPort().Addr() //nolint:errcheck,forcetypeassert // a TCPConn has no other
		return &connection{TCPConn: tcp, refuse: l.refuse, network: networkOf(client)}, nil
	}
	return conn, err
}

// networkOf returns what may belong to one client: an address, or 48 bits of one of IPv6, because providers give
// hundreds of networks of 64 bits to each customer.
func networkOf(client netip.Addr) netip.Prefix {
	client = client.Unmap()
	network, _ := client.Prefix(min(client.BitLen(), 48))
	return network
}

// listen opens the socket.
func listen(ctx context.Context, address, file string, secure bool) (*listener, error) {
	var config net.ListenConfig
	socket, err := config.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w (--listen or ONCELOG_LISTEN)", err)
	}
	l := &listener{Listener: socket, scheme: "http", file: file}
	if secure {
		l.scheme = "https"
	}
	return l, nil
}

func (l *listener) url() string { return l.scheme + "://" + l.Addr().String() }

// loopback reports whether only this machine can reach the socket.
func (l *listener) loopback() bool {
	tcp, ok := l.Addr().(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// writeFile writes the URL atomically: readers never see half of it.
func (l *listener) writeFile() error {
	if l.file == "" {
		return nil
	}
	part := l.file + "." + rand.Text() // so that nobody can have put a link there
	err := os.WriteFile(part, []byte(l.url()+"\n"), 0o600)
	if err == nil {
		err = os.Rename(part, l.file)
	}
	l.wrote = err == nil
	return err
}

// close stops listening and removes the file. It may be called twice.
func (l *listener) close() {
	l.Close() //nolint:errcheck // fails when the server has closed it before
	if l.wrote {
		os.Remove(l.file) //nolint:errcheck // a file that stays says what is no longer true, no more
	}
}
