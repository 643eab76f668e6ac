package producer_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// A misdirectingProxy responds with 421 on its first connections. It holds a request for /version like a long poll.
type misdirectingProxy struct {
	*httptest.Server
	connections, lastRefused atomic.Int64
	polling, endPoll         chan struct{}
}

func startMisdirectingProxy(t *testing.T, http2 bool) *misdirectingProxy {
	t.Helper()
	type connectionNumber struct{}

	p := &misdirectingProxy{polling: make(chan struct{}), endPoll: make(chan struct{})}
	p.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Context().Value(connectionNumber{}).(int64) <= p.lastRefused.Load() {
			http.Error(w, "misdirected", http.StatusMisdirectedRequest)
			return
		}
		if r.URL.Path == "/version" {
			close(p.polling)
			<-p.endPoll
		}
		_, _ = io.WriteString(w, `{"version":"1","pid":1}`)
	}))
	p.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, connectionNumber{}, p.connections.Add(1))
	}

	p.EnableHTTP2 = http2
	p.StartTLS()
	t.Cleanup(p.Close)
	return p
}

// startPoll starts a request that keeps an HTTP/2 connection busy. The function that it returns ends the request, and
// checks that it was not cut off.
func (p *misdirectingProxy) startPoll(t *testing.T, c *producer.Client) (end func()) {
	t.Helper()
	polled := make(chan error, 1)
	go func() { _, err := c.Version(t.Context()); polled <- err }()
	<-p.polling

	return func() { close(p.endPoll); noError(t, <-polled) }
}

// wantNewConnection starts to refuse the connections that the client has. It checks that the client soon moves to
// another one, and stays there.
func (p *misdirectingProxy) wantNewConnection(t *testing.T, c *producer.Client, maxRefusals int) {
	t.Helper()
	must[openapi.ProducerID](t)(c.AllocateProducer(t.Context()))
	p.lastRefused.Store(p.connections.Load())

	refusals := 0
	for range 20 {
		if _, err := c.AllocateProducer(t.Context()); err != nil {
			refusals++
		}
	}

	if opened := p.connections.Load() - p.lastRefused.Load(); refusals < 1 || refusals > maxRefusals || opened > 3 {
		t.Errorf("20 requests got %d refusals and opened %d connections, want 1 to %d, and at most 3",
			refusals, opened, maxRefusals)
	}
}

func (p *misdirectingProxy) newClient(t *testing.T, programsTransport bool) *producer.Client {
	t.Helper()
	if programsTransport {
		return newClient(t, p.URL, producer.WithHTTPClient(p.Client()))
	}
	return newClient(t, p.URL, producer.WithTLSConfig(p.Client().Transport.(*http.Transport).TLSClientConfig))
}

// closingRequestSharesABusyConnection reports whether net/http sends a request with Close over a busy HTTP/2 connection,
// which it then stops using. Go 1.28 opens another connection for that request.
func closingRequestSharesABusyConnection(t *testing.T) bool {
	t.Helper()
	proxy := startMisdirectingProxy(t, true)
	defer proxy.startPoll(t, proxy.newClient(t, true))()

	req := must[*http.Request](t)(http.NewRequestWithContext(t.Context(), http.MethodGet, proxy.URL, nil))
	req.Close = true
	resp, err := proxy.Client().Do(req)
	noError(t, err)
	noError(t, resp.Body.Close())
	return proxy.connections.Load() == 1
}

func TestClientLeavesAConnectionAfterA421(t *testing.T) {
	for name, tt := range map[string]struct {
		http2, programsTransport bool
		maxRefusals              int
	}{
		"HTTP/1.1":                            {false, false, 1},
		"HTTP/2":                              {true, false, 2},
		"HTTP/1.1 with a program's transport": {false, true, 2},
		"HTTP/2 with a program's transport":   {true, true, 2},
	} {
		t.Run(name, func(t *testing.T) {
			if tt.http2 && !closingRequestSharesABusyConnection(t) {
				t.Skip("with this version of Go, a request cannot take a busy HTTP/2 connection out of use")
			}
			proxy := startMisdirectingProxy(t, tt.http2)
			c := proxy.newClient(t, tt.programsTransport)
			defer proxy.startPoll(t, c)()

			proxy.wantNewConnection(t, c, tt.maxRefusals)
		})
	}
}

// With any version of Go, the client leaves a refused HTTP/2 connection when that is no longer busy.
func TestClientLeavesAnIdleConnectionAfterA421(t *testing.T) {
	for name, programsTransport := range map[string]bool{"the client's transport": false, "a program's transport": true} {
		t.Run(name, func(t *testing.T) {
			proxy := startMisdirectingProxy(t, true)
			c := proxy.newClient(t, programsTransport)

			proxy.wantNewConnection(t, c, 2)
		})
	}
}
