package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
)

// A listener is a server socket, with an optional file (--listen-file) in which its URL is published.
type listener struct {
	net.Listener
	scheme         string
	urlFile        string // path of the file that holds the server's URL while it runs; empty for none
	urlFileWritten bool   // this process wrote urlFile, and must remove it on close
}

// listen opens the server's main TCP socket. urlFile is the path of --listen-file. useTLS makes the listener's
// URL begin with https.
func listen(ctx context.Context, address, urlFile string, useTLS bool) (*listener, error) {
	var config net.ListenConfig
	socket, err := config.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w (--listen or ONCELOG_LISTEN)", err)
	}

	l := &listener{Listener: socket, scheme: "http", urlFile: urlFile}
	if useTLS {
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

// writeURLFile writes the server's URL to --listen-file, if set. The write is atomic, so readers never see a
// partial URL.
func (l *listener) writeURLFile() error {
	if l.urlFile == "" {
		return nil
	}

	tempPath := l.urlFile + "." + rand.Text() // a random name, so that an attacker cannot plant a symlink there
	if err := os.WriteFile(tempPath, []byte(l.url()+"\n"), 0o600); err != nil {
		return err
	}
	if err := os.Rename(tempPath, l.urlFile); err != nil {
		return err
	}
	l.urlFileWritten = true
	return nil
}

// close stops listening and removes the --listen-file if this process wrote it. It is safe to call twice.
func (l *listener) close() {
	l.Close() //nolint:errcheck // the HTTP server may already have closed the socket
	if l.urlFileWritten {
		os.Remove(l.urlFile) //nolint:errcheck // at worst, a file with a stale URL remains
	}
}
