package conns

import (
	"io"
	"net"
	"net/http"
	"testing"
)

// connecting returns functions that make a connection and that check whether it is open.
func connecting(t *testing.T, most int) (connect func() *connection, expect func(conn *connection, open bool)) {
	t.Helper()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	l := bufferLimitingListener{Listener: socket, refuse: func(io.Writer, int, string, string) error { return nil }}
	t.Cleanup(func() { l.Close() })

	c := newConnectionTable(most, func(int) bool { return false })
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
			t.Errorf("a write: %v", err)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
