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

const acceptEventStream = "Accept: text/event-stream"

// spyOnWaits returns a function that blocks until n more requests have called Engine.Wait.
func (e *env) spyOnWaits() func(n int) {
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

// sseEvent is a server-sent event.
type sseEvent struct{ id, name, data, comment string }

// openEventStream opens an event stream, and returns a function that reads its next event.
func (e *env) openEventStream(
	ctx context.Context, path string, headers ...string,
) (next func() (sseEvent, error), resp *http.Response) {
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
	return func() (ev sseEvent, err error) {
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

// nextRecordEvent returns the next record. It skips comments and named events, as a browser's onmessage does.
func nextRecordEvent(t testing.TB, next func() (sseEvent, error)) sseEvent {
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

// eventIDs reads n records of a partition as an event stream, and returns the ids of the events.
func (e *env) eventIDs(partition string, n int, headers ...string) []string {
	e.t.Helper()
	next, resp := e.openEventStream(e.t.Context(), partition+"/records", headers...)
	defer resp.Body.Close()
	var ids []string
	for range n {
		ids = append(ids, nextRecordEvent(e.t, next).id)
	}
	return ids
}

// startLongPoll sends a GET request in the background, and returns once it is waiting in the server.
func (e *env) startLongPoll(path string, headers ...string) <-chan *response {
	e.t.Helper()
	before, responses := e.server.Waiting(), make(chan *response, 1)
	go func() { responses <- e.get(path, headers...) }()
	e.waitFor("the request waits", func() bool { return e.server.Waiting() > before })
	return responses
}

// dial opens a TCP connection to the server, and closes it when the test ends.
func dial(t *testing.T, e *env) net.Conn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(e.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// readResponse reads one response from a connection.
func readResponse(t *testing.T, conn net.Conn, r *bufio.Reader) *response {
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
	return &response{t, resp.StatusCode, resp.Header, body}
}

// dialInMemory returns an in-memory connection to h, for tests in a synctest bubble. Time advances there only when
// all goroutines are blocked, so a slow machine cannot exceed a short timeout.
func dialInMemory(t *testing.T, h http.Handler) net.Conn {
	t.Helper()
	clientConn, serverConn := net.Pipe()
	l := &singleConnListener{conn: make(chan net.Conn, 1), closed: make(chan struct{})}
	l.conn <- serverConn

	done, ended := make(chan struct{}), make(chan struct{})
	web := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute, ConnState: func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			close(ended)
		}
	}}

	go func() {
		defer close(done)
		web.Serve(l) //nolint:errcheck // Close ends it with an error
	}()
	t.Cleanup(func() {
		clientConn.Close()
		<-ended
		web.Close()
		<-done
	})

	return clientConn
}

// singleConnListener is a listener that accepts one connection.
type singleConnListener struct {
	conn   chan net.Conn
	closed chan struct{}
}

func (l *singleConnListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conn:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *singleConnListener) Close() error {
	close(l.closed)
	return nil
}

func (l *singleConnListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

// readerFunc adapts a function to io.Reader.
type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// listenSocket is a second address of an env's server. Unlike the first, it is served by [server.Server.Listen].
type listenSocket struct {
	t       *testing.T
	address string
	client  *tls.Config // nil without TLS
	stop    func()      // stops Listen and waits until it has returned
}

// newListenSocket serves e on a listenSocket. mode is plain, tls or tls+h2. The last runs different code even for
// HTTP/1.
func newListenSocket(t *testing.T, e *env, mode string) *listenSocket {
	t.Helper()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	s := &listenSocket{t: t, address: socket.Addr().String()}
	o := server.ListenOptions{HTTP2: mode == "tls+h2", DrainTimeout: time.Minute}
	if mode != "plain" {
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

// startGet sends a GET request, reads only the response's header, and returns the unread body.
func (s *listenSocket) startGet(path, protocol, accept string) io.Reader {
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
		s.t.Fatalf("GET %s = %v, %v; want status 200", path, resp, err)
	}
	return resp.Body
}
