//go:build !linux

package conns

import (
	"net"
)

// unacknowledgedBytes always returns 0, because the socket's send queue is inspected only on Linux.
func unacknowledgedBytes(*net.TCPConn) int { return 0 }

// limitSocketBuffers does nothing on this platform. The limit matters only in Linux containers, where kernel
// socket buffers count towards the server's memory limit.
func limitSocketBuffers(*net.TCPConn, int) {}

func enableBufferAutotuning(*net.TCPConn) {}

func growSendBuffer(*net.TCPConn, int) {}
