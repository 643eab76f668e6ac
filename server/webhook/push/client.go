package push

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	connectTimeout = 10 * time.Second
	// maxConnectionAge is how long connections are reused. Without a limit, a busy connection would stay with
	// one IP address forever, and would miss DNS or load balancer changes.
	maxConnectionAge = time.Minute
	// defaultMaxMemory is the default number of bytes that all push subscriptions of a client may use to track
	// unfinished and failing records.
	defaultMaxMemory = 128 << 20
)

// Client is the HTTP client that delivers records. It neither follows redirects nor uses a proxy. All push
// subscriptions of a server share one Client.
type Client struct {
	guard  *Guard
	tls    *tls.Config // nil selects Go's default TLS configuration
	limits serverWideLimits

	mu                 sync.Mutex
	current            *http.Transport // if nil, the next request creates a new transport
	transportCreatedAt time.Time
}

// usesTLSContextKey is the context key for a bool that tells the dialer whether the request uses https, which
// affects the addresses that it may connect to.
type usesTLSContextKey struct{}

// NewClient returns a client that connects only to addresses that g allows. A nil g allows all addresses.
func NewClient(g *Guard) *Client {
	return &Client{guard: g, limits: serverWideLimits{maxPermits: MaxRequests, maxMemory: defaultMaxMemory}}
}

// Limit sets the limits shared by all push subscriptions of the client: the number of requests in flight, and
// the bytes used to track unfinished and failing records. requests is also the maximum number of idle
// connections. Call Limit before the client is used.
func (c *Client) Limit(requests int, memory int64) {
	c.limits.maxPermits, c.limits.maxMemory = int64(requests), memory
}

// Trust replaces the system's root certificate authorities with the given ones. Call it before the client is
// used.
func (c *Client) Trust(authorities *x509.CertPool) {
	c.tls = &tls.Config{RootCAs: authorities, MinVersion: tls.VersionTLS12}
}

// Check returns a [*RefusedError] if the target's URL contains a literal IP address that the client's [Guard]
// does not allow.
func (c *Client) Check(t *Target) error {
	if c.guard == nil {
		return nil
	}
	return c.guard.checkURL(t.url)
}

// Close closes idle connections now, and active connections when their requests finish. The client remains
// usable, and later requests open new connections.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.discardTransport()
}

// discardTransport stops using the current transport, and closes its idle connections. The caller must hold
// c.mu.
func (c *Client) discardTransport() {
	if c.current != nil {
		// Close the connections in the background, because closing a TLS connection writes to it, which can
		// block for seconds.
		go c.current.CloseIdleConnections()
		c.current = nil
	}
}

// transport returns the transport to use for a request. net/http cannot limit the age of a connection, so the
// whole transport is replaced after maxConnectionAge.
func (c *Client) transport(now time.Time) *http.Transport {
	c.mu.Lock()
	defer c.mu.Unlock()

	if now.Sub(c.transportCreatedAt) >= maxConnectionAge {
		c.discardTransport()
	}
	if c.current == nil {
		idle := int(c.limits.maxPermits)
		c.transportCreatedAt = now
		c.current = &http.Transport{
			DialContext:            c.dial,
			TLSClientConfig:        c.tls.Clone(),
			TLSHandshakeTimeout:    connectTimeout,
			Proxy:                  blockTransportRetry,
			DisableCompression:     true,
			MaxResponseHeaderBytes: maxResponseBytes,
			MaxIdleConns:           idle,
			MaxIdleConnsPerHost:    idle,
			IdleConnTimeout:        30 * time.Second,
		}
	}
	return c.current
}

func (c *Client) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if c.guard == nil {
		return (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, address)
	}
	secure, _ := ctx.Value(usesTLSContextKey{}).(bool)
	return c.guard.dial(ctx, network, address, secure)
}
