package testkit

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// Distance is the round-trip time that benchmarks use to simulate a real network.
const Distance = 40 * time.Millisecond

// Relay starts a TCP proxy that adds network latency in front of target, a URL such as http://127.0.0.1:8080,
// and returns the proxy's URL. Data is delayed by half of roundTrip in each direction, and opening a connection
// takes one full round trip. Bandwidth limits and TCP slow start are not simulated. The proxy stops when the
// test ends.
func Relay(tb testing.TB, target string, roundTrip time.Duration) string {
	tb.Helper()

	scheme, address, _ := strings.Cut(target, "://")
	// The proxy does not use tb.Context, because that is canceled before the test's cleanup stops its servers.
	ctx, cancel := context.WithCancel(context.Background())
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}

	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { proxyConnection(ctx, client, address, roundTrip) })
		}
	})

	tb.Cleanup(func() {
		cancel()
		_ = listener.Close()
		running.Wait()
	})
	return scheme + "://" + listener.Addr().String()
}

// proxyConnection forwards one client connection to address with added latency, until both sides have closed it
// or ctx is canceled.
func proxyConnection(ctx context.Context, client net.Conn, address string, roundTrip time.Duration) {
	defer func() { _ = client.Close() }()
	connected := time.Now().Add(roundTrip)
	server, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()

	stop := context.AfterFunc(ctx, func() { _, _ = client.Close(), server.Close() })
	defer stop()

	var responses sync.WaitGroup
	responses.Go(func() { copyWithDelay(server, client, connected, roundTrip/2) })
	copyWithDelay(client, server, connected, roundTrip/2)
	responses.Wait()
}

// copyWithDelay copies one direction of a connection, and delivers each chunk after the given delay. To
// simulate the TCP handshake, no chunk's delay starts before the time connected.
func copyWithDelay(from, to net.Conn, connected time.Time, delay time.Duration) {
	type delayedChunk struct {
		due   time.Time
		bytes []byte
	}

	inFlight := make(chan delayedChunk, 4096)
	go func() {
		defer close(inFlight)
		for buffer := make([]byte, 256<<10); ; {
			n, err := from.Read(buffer)
			due := time.Now().Add(max(time.Until(connected), 0) + delay)
			inFlight <- delayedChunk{due, append([]byte(nil), buffer[:n]...)}
			if err != nil {
				return
			}
		}
	}()

	for p := range inFlight {
		time.Sleep(time.Until(p.due))
		if _, err := to.Write(p.bytes); err != nil {
			_ = from.Close()
		}
	}

	if tcp, ok := to.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
}
