package conns

import (
	"io"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// TestAnswersOverLongDistances: a caller with valid credentials is not limited to one small buffer in each round trip.
func TestAnswersOverLongDistances(t *testing.T) {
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

	stranger := buffer()
	conn.Begin("", false)
	if known := buffer(); stranger > 2*SocketBuffer || known <= stranger {
		t.Errorf("a stranger has %d bytes, a known caller %d", stranger, known)
	}
}

// TestFewLargeBuffers: callers with valid credentials cannot make the system keep several MiB of each connection.
func TestFewLargeBuffers(t *testing.T) {
	const most = 64
	connect, _ := connecting(t, most)
	large := func() (n int) {
		var open []*connection
		for range most {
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

	for range 2 { // those that have ended leave room for others
		if n := large(); n != most/64+1 {
			t.Errorf("%d of %d connections have large buffers", n, most)
		}
	}
}
