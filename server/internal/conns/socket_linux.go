package conns

import (
	"net"

	"golang.org/x/sys/unix"
)

// unacknowledgedBytes is how many bytes were written to a connection and have not arrived yet. It is 0 if they never
// will, because the client has reset the connection.
func unacknowledgedBytes(conn *net.TCPConn) (n int) {
	withSocketFD(conn, func(socket int) {
		if n, _ = unix.IoctlGetInt(socket, unix.TIOCOUTQ); n == 0 {
			return
		}
		if _, err := unix.Getpeername(socket); err != nil {
			n = 0
		}
	})
	return n
}

// limitSocketBuffers limits what the system keeps in each direction. The second limit is for what it has still to send,
// and stays when growBuffers ends the first one.
func limitSocketBuffers(conn *net.TCPConn, bytes int) {
	_ = conn.SetReadBuffer(bytes)
	_ = conn.SetWriteBuffer(bytes)
	withSocketFD(conn, func(socket int) { _ = unix.SetsockoptInt(socket, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
}

// enableBufferAutotuning lets the system choose their size again. Before Linux 5.15 it cannot.
func enableBufferAutotuning(conn *net.TCPConn) {
	withSocketFD(conn, func(socket int) { _ = unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_BUF_LOCK, 0) })
}

// growSendBuffer makes room for at least so many bytes that are still to be sent, if the system allows that.
func growSendBuffer(conn *net.TCPConn, bytes int) {
	withSocketFD(conn, func(socket int) {
		if size, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_SNDBUF); err == nil && size < 2*bytes { // Linux doubles it
			_ = unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_SNDBUF, bytes)
		}
		_ = unix.SetsockoptInt(socket, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, 2*bytes)
	})
}

func withSocketFD(conn *net.TCPConn, f func(socket int)) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(socket uintptr) { f(int(socket)) })
	}
}
