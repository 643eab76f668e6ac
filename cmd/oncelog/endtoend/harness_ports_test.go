package endtoend

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// The ports that tests reserve. They are below those that the system hands out to connections and to listeners on
// port 0, and below those that the scripts in .ci use.
const firstTestPort, lastTestPort = 10_100, 27_999 // fetch and browsers refuse to connect to port 10080

// reserveAddress returns an address that stays reserved until the test ends, even while nothing listens on it. Without
// that, another test could take the port while this one restarts its server.
//
// The reservation is a UDP socket with the same port number, so it also holds against other processes. The tests of the
// Python and TypeScript clients run at the same time, and reserve their ports in the same way.
func reserveAddress(tb testing.TB) string {
	tb.Helper()
	watchSources()
	var err error
	for range 100 {
		address := fmt.Sprintf("127.0.0.1:%d", firstTestPort+rand.IntN(lastTestPort-firstTestPort+1))
		if err = tryReserve(tb, address); err == nil {
			return address
		}
	}
	tb.Fatalf("there is no free port: %v", err)
	return ""
}

// tryReserve reserves an address until the test ends. It fails if another test has reserved it, or a program listens on it.
func tryReserve(tb testing.TB, address string) error {
	tb.Helper()
	reservation, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	tb.Cleanup(func() { _ = reservation.Close() })
	probe, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return probe.Close()
}

func TestAddressStaysReservedWhileItsServerIsDown(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.stop()
	if tryReserve(t, g.listen) == nil {
		t.Errorf("%s was reserved twice", g.listen)
	}
	g.start()
}
