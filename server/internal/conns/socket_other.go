//go:build !linux

package conns

import (
	"net"
)

// unacknowledgedBytes is not known here.
func unacknowledgedBytes(*net.TCPConn) int { return 0 }

// limitSocketBuffers does nothing: without containers, what the system keeps does not count as the server's.
func limitSocketBuffers(*net.TCPConn, int) {}

func enableBufferAutotuning(*net.TCPConn) {}

func growSendBuffer(*net.TCPConn, int) {}
