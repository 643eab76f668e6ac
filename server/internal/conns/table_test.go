package conns

import (
	"errors"
	"net"
	"net/netip"
	"testing"
)

// TestFloodOfConnections: somebody who opens very many connections replaces his own, not those of others whose
// first request is still on its way.
func TestFloodOfConnections(t *testing.T) {
	t.Parallel()
	connect, expect := connecting(t, 10)
	far := connect()
	far.network = netip.MustParsePrefix("192.0.2.1/32")
	for range 100 {
		expect(connect(), true)
	}
	expect(far, true)
}

// TestFloodOfOneHook: behind a proxy, all connections come from one network.
func TestFloodOfOneHook(t *testing.T) {
	t.Parallel()
	connect, expect := connecting(t, 10)
	sender := connect()
	sender.CarriesHook("b")
	for i := range 100 {
		if stranger := connect(); i%2 == 0 {
			stranger.CarriesHook("a")
		}
	}
	expect(sender, true)
}

// TestNetworkOfClient: all addresses of one customer count as one client.
func TestNetworkOfClient(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"2001:db8:1:2::3", "2001:db8:1:ff::4", true},
		{"2001:db8:1:2::3", "2001:db8:2:2::3", false},
		{"192.0.2.1", "::ffff:192.0.2.1", true},
		{"192.0.2.1", "192.0.2.2", false},
	} {
		if same := clientNetworkPrefix(netip.MustParseAddr(c.a)) == clientNetworkPrefix(netip.MustParseAddr(c.b)); same != c.same {
			t.Errorf("%s and %s are in the same network: %t", c.a, c.b, same)
		}
	}
}

// TestClosedTwice: net/http closes some connections several times. Only the first time may something wait for the
// client.
func TestClosedTwice(t *testing.T) {
	t.Parallel()
	connect, _ := connecting(t, 1)
	conn := connect()
	_, err := conn.Write(make([]byte, SocketBuffer)) // the client reads nothing
	must(t, err)
	must(t, conn.Close())
	if err := conn.Close(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("closed again: %v", err)
	}
}

// TestConnectionsWithoutCredentials: a new connection replaces one that has no request with valid
// credentials, whatever else happens on it, and no other one.
func TestConnectionsWithoutCredentials(t *testing.T) {
	t.Parallel()
	connect, expect := connecting(t, 2)
	busy, slow := connect(), connect()
	busy.Begin("", false)
	next := connect()
	expect(busy, true)
	expect(slow, false)
	expect(next, true)
	next.Begin("", false)
	refused := connect()
	expect(refused, false)
	refused.Close()
	next.End()
	expect(connect(), true)
	expect(busy, true)
	expect(next, false)
}

// TestOneCallerLeavesConnections: a caller with very many requests gets no more connections when only an eighth is left,
// or a quarter if they wait, but all others do.
func TestOneCallerLeavesConnections(t *testing.T) {
	t.Parallel()
	connect, expect := connecting(t, 8)
	for i, waits := range []bool{true, true, true, true, true, true, true, false, false} {
		if got := connect().Begin("greedy", waits); got != (i < 6 || i == 7) {
			t.Errorf("connection %d: %t", i, got)
		}
	}
	other := connect()
	expect(other, true)
	if !other.Begin("modest", true) {
		t.Error("somebody else gets none")
	}
}

// TestRequestsShareAConnection: with HTTP/2, a connection stays busy until its last request has ended.
func TestRequestsShareAConnection(t *testing.T) {
	t.Parallel()
	connect, expect := connecting(t, 1)
	shared := connect()
	shared.Begin("ann", false)
	shared.Begin("bob", false)
	shared.End()
	refused := connect()
	expect(refused, false)
	expect(shared, true)
	shared.End()
	expect(connect(), true)
	expect(shared, false)
}
