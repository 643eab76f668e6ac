package conns

import (
	"io"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// A caller with valid credentials is not limited to one small buffer in each round trip.
func TestAuthenticatedCallerGetsALargerSendBuffer(t *testing.T) {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	l := bufferLimitingListener{Listener: socket, refuse: func(io.Writer, int, string, string) error { return nil }}
	defer l.Close()

	client, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	defer client.Close()
	accepted, err := l.Accept()
	must(t, err)
	defer accepted.Close()

	conn := accepted.(*connection)
	newConnectionTable(2, nil).addAndEvictIdleIfFull(conn)
	buffer := func() (size int) {
		go io.CopyN(io.Discard, client, 64<<20) //nolint:errcheck // the write fails if this does
		_, err := conn.Write(make([]byte, 64<<20))
		must(t, err)
		withSocketFD(conn.TCPConn, func(socket int) { size, err = unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_SNDBUF) })
		must(t, err)
		return size
	}

	unauthenticated := buffer()
	conn.Begin("", false)
	if known := buffer(); unauthenticated > 2*SocketBuffer || known <= unauthenticated {
		t.Errorf("the buffer has %d bytes before authentication and %d after, want at most %d and then more",
			unauthenticated, known, 2*SocketBuffer)
	}
}

// Callers with valid credentials cannot make the system keep several MiB of each connection.
func TestFewLargeBuffers(t *testing.T) {
	const limit = 64
	connect, _ := newTestTable(t, limit)
	large := func() (n int) {
		var open []*connection
		for range limit {
			conn := connect()
			conn.Begin("", false)
			conn.maybeGrowSocketBuffers(1 << 20)
			open = append(open, conn)
			withSocketFD(conn.TCPConn, func(socket int) {
				if lock, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_BUF_LOCK); err == nil && lock == 0 {
					n++
				}
			})
		}

		for _, conn := range open {
			must(t, conn.Close())
			conn.End()
		}
		return n
	}

	for range 2 { // the second round shows that closed connections free their share
		if n := large(); n != limit/64+1 {
			t.Errorf("%d of %d connections have large buffers, want %d", n, limit, limit/64+1)
		}
	}
}
