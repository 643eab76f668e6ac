package server_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/access/certtest"
)

const stream = "Accept: text/event-stream"

// waiting returns a function that waits until so many requests have called Engine.Wait.
func (e *env) waiting() func(n int) {
	w := &waitSpy{Engine: e.store, called: make(chan struct{}, 100)}
	e.server.Serve(w)
	return func(n int) {
		for range n {
			select {
			case <-w.called:
			case <-e.t.Context().Done():
			}
		}
	}
}

// event is one of an event stream.
type event struct{ id, name, data, comment string }

// follow opens an event stream.
func (e *env) follow(ctx context.Context, path string, headers ...string) (next func() (event, error), resp *http.Response) {
	e.t.Helper()
	req, err := http.NewRequestWithContext(ctx, "GET", e.url+path, nil)
	if err != nil {
		e.t.Fatal(err)
	}

	req.Header.Set("Accept", "text/event-stream")
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}

	resp, err = e.client.Do(req)
	if err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() { resp.Body.Close() })

	lines := bufio.NewReader(resp.Body)
	return func() (ev event, err error) {
		for {
			line, err := lines.ReadString('\n')
			if err != nil {
				return ev, err
			}

			switch field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": "); field {
			case "id":
				ev.id = value
			case "event":
				ev.name = value
			case "data":
				ev.data = value
			case "":
				if value == "" {
					return ev, nil
				}
				ev.comment = value
			}
		}
	}, resp
}

// record skips comments and named events, as onmessage does.
func record(t testing.TB, next func() (event, error)) event {
	t.Helper()
	for {
		ev, err := next()
		if err != nil {
			t.Fatal(err)
		}
		if ev.data != "" && ev.name == "" {
			return ev
		}
	}
}

// ids follows a partition for n records, and gives the ids of the events.
func (e *env) ids(partition string, n int, headers ...string) []string {
	e.t.Helper()
	next, resp := e.follow(e.t.Context(), partition+"/records", headers...)
	defer resp.Body.Close()
	var ids []string
	for range n {
		ids = append(ids, record(e.t, next).id)
	}
	return ids
}

// waitsFor sends a request in the background, and returns when the server has it.
func (e *env) waitsFor(path string, headers ...string) <-chan *answer {
	e.t.Helper()
	before, answered := e.server.Waiting(), make(chan *answer, 1)
	go func() { answered <- e.get(path, headers...) }()
	e.until("the request waits", func() bool { return e.server.Waiting() > before })
	return answered
}

// dial opens a connection of its own to the server.
func dial(t *testing.T, e *env) net.Conn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(e.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// answerOn reads one answer from a connection.
func answerOn(t *testing.T, conn net.Conn, r *bufio.Reader) *answer {
	t.Helper()
	if err := conn.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}

	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return &answer{t, resp.StatusCode, resp.Header, body}
}

// piped is a connection in memory to a handler, for tests in a bubble: its time passes as
// soon as all wait, so that no machine is too slow for a short timeout.
func piped(t *testing.T, h http.Handler) net.Conn {
	t.Helper()
	here, there := net.Pipe()
	l := &oneConn{conn: make(chan net.Conn, 1), closed: make(chan struct{})}
	l.conn <- there

	done, ended := make(chan struct{}), make(chan struct{})
	web := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute, ConnState: func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			close(ended)
		}
	}}

	go func() {
		defer close(done)
		web.Serve(l) //nolint:errcheck // it ends by Close
	}()
	t.Cleanup(func() {
		here.Close()
		<-ended
		web.Close()
		<-done
	})

	return here
}

// oneConn is a listener that accepts one connection.
type oneConn struct {
	conn   chan net.Conn
	closed chan struct{}
}

func (l *oneConn) Accept() (net.Conn, error) {
	select {
	case c := <-l.conn:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *oneConn) Close() error {
	close(l.closed)
	return nil
}

func (l *oneConn) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// ownSocket is a second address of an env's server. Unlike the first, it has the connections of [server.Server.Listen].
type ownSocket struct {
	t       *testing.T
	address string
	client  *tls.Config // nil: no TLS
	stop    func()      // returns when Listen has
}

// newOwnSocket serves e on an ownSocket. way is plain, tls, or tls+h2, which takes other code also for HTTP/1.
func newOwnSocket(t *testing.T, e *env, way string) *ownSocket {
	t.Helper()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	s := &ownSocket{t: t, address: socket.Addr().String()}
	o := server.ListenOptions{HTTP2: way == "tls+h2", DrainTimeout: time.Minute}
	if way != "plain" {
		ca, cert, key := certtest.NewCA(t, "ca"), filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
		ca.Server().Write(t, cert, key)
		if o.TLS, err = access.NewTLS(access.TLSOptions{Cert: cert, Key: key}); err != nil {
			t.Fatal(err)
		}
		s.client = &tls.Config{RootCAs: ca.Pool(), ServerName: "127.0.0.1"}
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := e.server.Listen(ctx, socket, o); err != nil {
			t.Error(err)
		}
	}()

	s.stop = func() { cancel(); <-ended }
	t.Cleanup(s.stop)
	return s
}

// begin sends a GET request, and reads only the header of the answer.
func (s *ownSocket) begin(path, protocol, accept string) io.Reader {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.address)
	if err != nil {
		s.t.Fatal(err)
	}

	tcp := conn.(*net.TCPConn)
	s.t.Cleanup(func() { tcp.Close() })
	_ = tcp.SetReadBuffer(32 << 10)
	if s.client != nil {
		conn = tls.Client(conn, s.client)
	}

	fmt.Fprintf(conn, "GET %s %s\r\nHost: localhost\r\nAccept: %s\r\n\r\n", path, protocol, accept)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || resp.StatusCode != http.StatusOK {
		s.t.Fatalf("%s: %v, %v", path, resp, err)
	}
	return resp.Body
}
