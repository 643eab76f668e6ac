package conns

import (
	"io"
	"net"
	"net/http"
	"testing"
)

// newTestTable creates a connection table. It returns functions that add a connection and that check whether one is
// open.
func newTestTable(t *testing.T, limit int) (connect func() *connection, wantOpen func(conn *connection, open bool)) {
	t.Helper()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	l := bufferLimitingListener{Listener: socket, refuse: func(io.Writer, int, string, string) error { return nil }}
	t.Cleanup(func() { l.Close() })

	c := newConnectionTable(limit, func(int) bool { return false })
	connect = func() *connection {
		client, err := net.Dial("tcp", l.Addr().String())
		must(t, err)
		t.Cleanup(func() { client.Close() })
		conn, err := l.Accept()
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		c.onConnState(conn, http.StateNew)
		c.onConnState(conn, http.StateActive)
		return conn.(*connection)
	}

	return connect, func(conn *connection, open bool) {
		t.Helper()
		if _, err := conn.Write([]byte("x")); (err == nil) != open {
			t.Errorf("Write = %v, want the connection open: %t", err, open)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
