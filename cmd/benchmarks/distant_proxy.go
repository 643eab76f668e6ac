package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"time"
)

// distantRoundTrip is the latency that the proxy adds to each request.
const distantRoundTrip = 50 * time.Millisecond

// startDistantProxy imitates a distant server at url, until ctx ends. It forwards TCP, because an HTTP proxy would take
// much processor time for each request, and so favour the client that sends fewer.
func startDistantProxy(ctx context.Context, url string) (server, error) {
	address, err := serveTCP(ctx, "127.0.0.1:0", func(client net.Conn) {
		forwardWithDelay(client, strings.TrimPrefix(url, "http://"), distantRoundTrip)
	})
	return server{address: "http://" + address}, err
}

// serveTCP calls serve in a new goroutine for each connection, until ctx ends. It returns the listener's address.
func serveTCP(ctx context.Context, address string, serve func(net.Conn)) (string, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })

	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go serve(client)
		}
	}()
	return listener.Addr().String(), nil
}

// forwardWithDelay serves one connection. It adds the whole round trip on the way to the server.
func forwardWithDelay(client net.Conn, address string, roundTrip time.Duration) {
	defer client.Close()
	upstream, err := net.Dial("tcp", address)
	if err != nil {
		return
	}

	type chunk struct {
		due  time.Time
		data []byte
	}
	inFlight := make(chan chunk, 1024)

	go func() {
		defer close(inFlight)
		for buffer := make([]byte, 64<<10); ; {
			n, err := client.Read(buffer)
			if err != nil {
				return
			}
			inFlight <- chunk{time.Now().Add(roundTrip), bytes.Clone(buffer[:n])}
		}
	}()
	go func() {
		defer upstream.Close()
		for c := range inFlight {
			time.Sleep(time.Until(c.due))
			_, _ = upstream.Write(c.data) // a broken connection also ends the copy below
		}
	}()
	_, _ = io.Copy(client, upstream)
}
