package conns

import (
	"net"

	"golang.org/x/sys/unix"
)

// unacknowledgedBytes returns how many bytes written to conn the client has not acknowledged yet. It returns 0
// if the client has reset the connection, because those bytes will never be delivered.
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

// limitSocketBuffers fixes the size of the kernel's send and receive buffers. It also caps unsent data with
// TCP_NOTSENT_LOWAT, which stays in effect after enableBufferAutotuning lifts the fixed sizes.
func limitSocketBuffers(conn *net.TCPConn, bytes int) {
	_ = conn.SetReadBuffer(bytes)
	_ = conn.SetWriteBuffer(bytes)
	withSocketFD(conn, func(socket int) {
		_ = unix.SetsockoptInt(socket, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
	})
}

// enableBufferAutotuning lets the kernel size the socket buffers automatically again. It has no effect before
// Linux 5.15.
func enableBufferAutotuning(conn *net.TCPConn) {
	withSocketFD(conn, func(socket int) { _ = unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_BUF_LOCK, 0) })
}

// growSendBuffer enlarges the socket's send buffer to at least the given size, if the kernel allows it.
func growSendBuffer(conn *net.TCPConn, bytes int) {
	withSocketFD(conn, func(socket int) {
		// Linux reports twice the SO_SNDBUF value that was set.
		if size, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_SNDBUF); err == nil && size < 2*bytes {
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
