package server_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
)

// once is a listener with one connection.
type once struct{ net.Conn }

func (l *once) Addr() net.Addr { return &net.TCPAddr{} }
func (l *once) Close() error   { return nil }

func (l *once) Accept() (conn net.Conn, err error) {
	if conn, l.Conn = l.Conn, nil; conn == nil {
		err = net.ErrClosed
	}
	return conn, err
}

// stall sends a GET request and reads one byte of the answer. The connection has no buffer, like one that is full.
func stall(t *testing.T, e *env, path string, headers ...string) {
	t.Helper()
	client, conn := net.Pipe()
	t.Cleanup(func() { client.Close() })
	_ = (&http.Server{Handler: e.server, ReadHeaderTimeout: time.Minute}).Serve(&once{conn})
	fmt.Fprintf(client, "GET %s HTTP/1.1\r\n%s\r\n\r\n", path, strings.Join(append(headers, "Host: localhost"), "\r\n"))
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
}

// TestShortAnswersThatBlock: a short answer can block, too, and must not keep the memory of what was searched for it.
func TestShortAnswersThatBlock(t *testing.T) {
	for _, header := range []string{stream, "Expect: 100-continue\r\nContent-Length: 1"} {
		e := newEnv(t, func(o *server.Options) { o.SlowAfter, o.WriteTimeout = time.Millisecond, time.Hour })
		p := e.topic("t")
		fill(e, p, 10, 10)
		stall(t, e, p+"/records?key=none", header)
		e.until("the memory is free, with "+header, func() bool {
			e.server.MakeRoom(1000)
			_, _, held, _ := e.server.MemoryHeld()
			return held == 0
		})
	}
}

// TestLongAnswersCount: some answers are much longer than the records that were read for them.
func TestLongAnswersCount(t *testing.T) {
	e := newEnv(t).unchecked()
	p := e.topic("t")
	e.do("POST", p+"/batches", strings.Repeat("\x01", 500_000), "Content-Type: text/plain").is(200)
	stall(t, e, p+"/records")
	_, _, escaped, _ := e.server.MemoryHeld()
	if escaped < 3_000_000 {
		t.Errorf("a text with escapes counts as %d bytes", escaped)
	}
	for i := range 1000 {
		e.json("PUT", fmt.Sprintf("/topics/t/consumers/c%0240d/partitions/0", i), `{"nextOffset":0}`).is(200)
	}
	stall(t, e, "/metrics")
	if _, _, both, _ := e.server.MemoryHeld(); both-escaped < 250_000 {
		t.Errorf("the metrics count as %d bytes", both-escaped)
	}
}

// TestIdleStreamsAreSmall: a stream does not keep the buffer that a large record has needed.
func TestIdleStreamsAreSmall(t *testing.T) {
	e := newEnv(t).unchecked()
	p := e.topic("t")
	e.do("POST", p+"/batches", strings.Repeat("\x01", 1_000_000), "Content-Type: text/plain").is(200)
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	for range 10 {
		conn := dial(t, e)
		fmt.Fprintf(conn, "GET %s/records HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n", p, stream)
		if _, err := io.CopyN(io.Discard, conn, 6_000_000); err != nil {
			t.Fatal(err)
		}
	}
	e.until("the buffers are free", func() bool { return heap() < before+20<<20 })
}
