package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const connectionCount = 64

// A connection sends one request at a time. It writes them itself, because Go's HTTP client would take as much
// processor time as the server that shares the machine with it.
type connection struct {
	net.Conn
	receivedBytes *atomic.Int64
	responses     *bufio.Reader
	body          bytes.Buffer
}

func (s *server) connect(ctx context.Context, address string) error {
	for range connectionCount {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}

		c := &connection{Conn: conn, receivedBytes: &s.receivedBytes}
		c.responses = bufio.NewReader(c)
		s.connections = append(s.connections, c)
	}
	return nil
}

func (c *connection) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.receivedBytes.Add(int64(n))
	return n, err
}

// call returns the body of a successful response, which is valid until the next call.
func (c *connection) call(method, path, body string) ([]byte, error) {
	const request = "%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"
	if _, err := fmt.Fprintf(c, request, method, path, len(body), body); err != nil {
		return nil, err
	}

	response, err := http.ReadResponse(c.responses, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	c.body.Reset()
	if _, err := c.body.ReadFrom(response.Body); err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, &c.body)
	}
	return c.body.Bytes(), nil
}

// A step is the nth piece of a load. It always runs on connection n modulo connectionCount.
type step func(c *connection, n int) error

// repeat takes count steps, and returns how many that were in a second.
func (s *server) repeat(count int, do step) (float64, error) {
	return s.repeatWhile(func(n int) bool { return n < count }, do)
}

// repeatFor is like repeat, but takes steps for some time.
func (s *server) repeatFor(d time.Duration, do step) (float64, error) {
	start := time.Now()
	return s.repeatWhile(func(int) bool { return time.Since(start) < d }, do)
}

func (s *server) repeatWhile(continues func(n int) bool, do step) (float64, error) {
	var all errgroup.Group
	var steps atomic.Int64
	start := time.Now()
	for first, c := range s.connections {
		all.Go(func() error {
			for n := first; continues(n); n += connectionCount {
				if err := do(c, n); err != nil {
					return err
				}
				steps.Add(1)
			}
			return nil
		})
	}

	err := all.Wait()
	return float64(steps.Load()) / time.Since(start).Seconds(), err
}
