package handshake

import (
	"net"
	"sync/atomic"
	"time"
)

// tunnelTimeout is how long a forward proxy may take to open a tunnel. net/http has the same limit for HTTP CONNECT,
// but waits forever for a SOCKS proxy, even after the request has ended.
const tunnelTimeout = time.Minute

// A conn holds a permit, and measures its handshake, until that succeeds or times out, or the connection is closed.
//
// It counts only the time spent in Read. A process loads the system's root certificates during its first handshake,
// which would otherwise make every link look slow.
type conn struct {
	net.Conn
	limiter    *limiter
	permit     *permit
	timesOutAt time.Time

	releaseTimer *time.Timer // releases the permit at timesOutAt
	closeTimer   *time.Timer // closes the connection if its tunnel never opens

	handshakesLeft atomic.Int32 // an HTTPS proxy has a handshake of its own before the server's
	awaitsReply    atomic.Bool
	roundTrips     atomic.Int32
	readTime       atomic.Int64 // in nanoseconds
}

// newConn wraps a connection that has just been dialed with the permit p.
//
// net/http starts its handshake timeout only once a proxy has opened the tunnel, so a hung proxy would keep all
// permits. The permit therefore expires by itself. The connection stays open for longer, as the proxy may only be slow.
func newConn(plain net.Conn, l *limiter, p *permit, handshakeTimeout time.Duration) *conn {
	return &conn{
		Conn:         plain,
		limiter:      l,
		permit:       p,
		timesOutAt:   time.Now().Add(handshakeTimeout),
		releaseTimer: time.AfterFunc(handshakeTimeout, func() { l.releaseAfterTimeout(p) }),
		closeTimer:   time.AfterFunc(tunnelTimeout+handshakeTimeout, func() { _ = plain.Close() }),
	}
}

func (c *conn) stopTimers() {
	c.releaseTimer.Stop()
	c.closeTimer.Stop()
}

func (c *conn) Write(b []byte) (int, error) {
	c.awaitsReply.Store(true)
	return c.Conn.Write(b)
}

func (c *conn) Read(b []byte) (int, error) {
	if c.handshakesLeft.Load() <= 0 {
		return c.Conn.Read(b)
	}
	if c.awaitsReply.Swap(false) {
		c.roundTrips.Add(1)
	}

	began := time.Now()
	n, err := c.Conn.Read(b)
	c.readTime.Add(int64(time.Since(began)))
	return n, err
}

// Close releases the permit if it is still held. That covers every failure, including a proxy's refusal, for which
// net/http calls no trace hook.
func (c *conn) Close() error {
	c.stopTimers()
	if time.Now().Before(c.timesOutAt) {
		c.limiter.release(c.permit)
	} else {
		c.limiter.releaseAfterTimeout(c.permit)
	}
	return c.Conn.Close()
}

func (c *conn) noteHandshakeSucceeded() {
	if c.handshakesLeft.Add(-1) == 0 {
		c.stopTimers()
		m := measurement{readTime: time.Duration(c.readTime.Load()), roundTrips: int(c.roundTrips.Load())}
		c.limiter.releaseAfterSuccess(c.permit, m)
	}
}
