package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
)

// listener is a listening socket.
type listener struct {
	net.Listener
	scheme         string
	urlFile        string // contains the URL while the server runs; "": no file
	urlFileWritten bool   // the file has been written
}

// listen opens the socket.
func listen(ctx context.Context, address, file string, secure bool) (*listener, error) {
	var config net.ListenConfig
	socket, err := config.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w (--listen or ONCELOG_LISTEN)", err)
	}
	l := &listener{Listener: socket, scheme: "http", urlFile: file}
	if secure {
		l.scheme = "https"
	}
	return l, nil
}

func (l *listener) url() string { return l.scheme + "://" + l.Addr().String() }

// isLoopback reports whether only this machine can reach the socket.
func (l *listener) isLoopback() bool {
	tcp, ok := l.Addr().(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// writeURLFile writes the URL atomically: readers never see half of it.
func (l *listener) writeURLFile() error {
	if l.urlFile == "" {
		return nil
	}
	tempPath := l.urlFile + "." + rand.Text() // so that nobody can have put a link there
	err := os.WriteFile(tempPath, []byte(l.url()+"\n"), 0o600)
	if err == nil {
		err = os.Rename(tempPath, l.urlFile)
	}
	l.urlFileWritten = err == nil
	return err
}

// close stops listening and removes the file. It may be called twice.
func (l *listener) close() {
	l.Close() //nolint:errcheck // fails when the server has closed it before
	if l.urlFileWritten {
		os.Remove(l.urlFile) //nolint:errcheck // a file that stays says what is no longer true, no more
	}
}
