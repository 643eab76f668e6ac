package testkit

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// Distance is the round trip with which benchmarks stand in for a real network.
const Distance = 40 * time.Millisecond

// Relay returns a URL that leads to the same server as target, such as http://127.0.0.1:8080, but is a round trip away.
// Bytes arrive half of it after they were sent, however many are under way, and a new connection costs a whole one.
// There is no limit of throughput, and no slow start. The relay ends with the test.
func Relay(tb testing.TB, target string, trip time.Duration) string {
	tb.Helper()
	scheme, address, _ := strings.Cut(target, "://")
	ctx, cancel := context.WithCancel(context.Background()) // not the test's, which ends before its servers are stopped
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { relay(ctx, near, address, trip) })
		}
	})
	tb.Cleanup(func() {
		cancel()
		_ = listener.Close()
		running.Wait()
	})
	return scheme + "://" + listener.Addr().String()
}

// relay serves one connection until both sides have closed it, or until ctx ends.
func relay(ctx context.Context, near net.Conn, address string, trip time.Duration) {
	defer func() { _ = near.Close() }()
	connected := time.Now().Add(trip)
	far, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = far.Close() }()
	stop := context.AfterFunc(ctx, func() { _, _ = near.Close(), far.Close() })
	defer stop()
	var answers sync.WaitGroup
	answers.Go(func() { carry(far, near, connected, trip/2) })
	carry(near, far, connected, trip/2)
	answers.Wait()
}

// carry copies one direction of a connection with a delay. Nothing sets out before the time connected.
func carry(from, to net.Conn, connected time.Time, delay time.Duration) {
	type piece struct {
		due   time.Time
		bytes []byte
	}
	underWay := make(chan piece, 4096)
	go func() {
		defer close(underWay)
		for buffer := make([]byte, 256<<10); ; {
			n, err := from.Read(buffer)
			underWay <- piece{time.Now().Add(max(time.Until(connected), 0) + delay), append([]byte(nil), buffer[:n]...)}
			if err != nil {
				return
			}
		}
	}()
	for p := range underWay {
		time.Sleep(time.Until(p.due))
		if _, err := to.Write(p.bytes); err != nil {
			_ = from.Close()
		}
	}
	if tcp, ok := to.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
}
