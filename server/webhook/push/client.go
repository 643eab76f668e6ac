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
	// maxConnectionAge is how long connections are used. A busy one would otherwise stay with an address for ever, and the
	// push would not notice a change in DNS or of a load balancer.
	maxConnectionAge = time.Minute
	// defaultMaxMemory is how many bytes the windows and failures of a client's pushes may take.
	defaultMaxMemory = 128 << 20
)

// Client posts records. It follows no redirect and uses no proxy. All pushes of a server share one.
type Client struct {
	guard  *Guard
	tls    *tls.Config // nil: the default
	limits sharedLimits

	mu                 sync.Mutex
	current            *http.Transport // nil: the next request gets a new one
	transportCreatedAt time.Time
}

// usesTLSContextKey is the key of a request's context that tells the guard whether the request uses TLS.
type usesTLSContextKey struct{}

// NewClient returns a client that connects only to what the guard allows. Nil: to any address.
func NewClient(g *Guard) *Client {
	return &Client{guard: g, limits: sharedLimits{maxPermits: MaxRequests, maxMemory: defaultMaxMemory}}
}

// Limit sets what the client's pushes share: the requests under way, and the bytes of their windows and failures. It keeps
// as many idle connections as requests. Call it before the client is used.
func (c *Client) Limit(requests int, memory int64) {
	c.limits.maxPermits, c.limits.maxMemory = int64(requests), memory
}

// Trust makes the client trust these authorities in place of the machine's. Call it before the client is used.
func (c *Client) Trust(authorities *x509.CertPool) {
	c.tls = &tls.Config{RootCAs: authorities, MinVersion: tls.VersionTLS12}
}

// Check fails with a [*RefusedError] if the target has a literal address that the guard does not allow.
func (c *Client) Check(t *Target) error {
	if c.guard == nil {
		return nil
	}
	return c.guard.checkURL(t.url)
}

// Close closes the idle connections, and the others when their requests end. Later requests open new ones.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.discardTransport()
}

// discardTransport gives up the current transport. The caller holds mu.
func (c *Client) discardTransport() {
	if c.current != nil {
		go c.current.CloseIdleConnections() // closing a TLS connection writes to it, which can take seconds
		c.current = nil
	}
}

// transport returns the transport for a request. net/http cannot limit the age of a connection, so the whole transport
// is replaced.
func (c *Client) transport(now time.Time) *http.Transport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.transportCreatedAt) >= maxConnectionAge {
		c.discardTransport()
	}
	if c.current == nil {
		idle := int(c.limits.maxPermits)
		c.transportCreatedAt, c.current = now, &http.Transport{
			DialContext: c.dial, TLSClientConfig: c.tls.Clone(), TLSHandshakeTimeout: connectTimeout,
			Proxy: blockTransportRetry, DisableCompression: true, MaxResponseHeaderBytes: maxResponseBytes,
			MaxIdleConns: idle, MaxIdleConnsPerHost: idle, IdleConnTimeout: 30 * time.Second,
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
