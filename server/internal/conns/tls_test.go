package conns

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// Writes time out even if no handler has set a deadline for them, because TLS also writes during a read.
func TestTLSWritesTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, client := net.Pipe()
		defer client.Close()
		w := readLimitedTCPConn{Conn: conn}
		go client.Read(make([]byte, 1)) //nolint:errcheck // the write tells
		_, err := w.Write([]byte("x"))
		must(t, err)
		time.Sleep(time.Minute) // which does not count

		start := time.Now()
		for range 3 {
			if _, err := w.Write([]byte("x")); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != tlsTimeout {
				t.Errorf("Write returned after %s with %v, want a timeout after %s", time.Since(start), err, tlsTimeout)
			}
		}
	})
}
