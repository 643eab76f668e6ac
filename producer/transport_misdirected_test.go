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
			proxy := startMisdirectingProxy(t, tt.http2)
			option := producer.WithTLSConfig(proxy.Client().Transport.(*http.Transport).TLSClientConfig)
			if tt.programsTransport {
				option = producer.WithHTTPClient(proxy.Client())
			}
			ctx, c := t.Context(), newClient(t, proxy.URL, option)

			// The poll keeps an HTTP/2 connection busy, and must not be cut off.
			polled := make(chan error, 1)
			go func() { _, err := c.Version(ctx); polled <- err }()
			<-proxy.polling
			defer func() { close(proxy.endPoll); noError(t, <-polled) }()

			must[openapi.ProducerID](t)(c.AllocateProducer(ctx))
			proxy.lastRefused.Store(proxy.connections.Load())

			refusals := 0
			for range 20 {
				if _, err := c.AllocateProducer(ctx); err != nil {
					refusals++
				}
			}

			opened := proxy.connections.Load() - proxy.lastRefused.Load()
			if refusals < 1 || refusals > tt.maxRefusals || opened > 3 {
				t.Errorf("20 requests got %d refusals and opened %d connections, want 1 to %d, and at most 3",
					refusals, opened, tt.maxRefusals)
			}
		})
	}
}
