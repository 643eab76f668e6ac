package handshake

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/producer/internal/memnet"
)

const (
	handshakeTimeout = 5 * time.Second
	proxiedURL       = "https://example.com" // the name in httptest's certificate
)

// tunnelReplies has what each kind of proxy answers to the messages that open a tunnel.
var tunnelReplies = map[string][]string{
	"http":   {"HTTP/1.1 200 OK\r\n\r\n"},
	"socks5": {"\x05\x00", "\x05\x00\x00\x01\x00\x00\x00\x00\x00\x00"},
}

// A forwardProxy opens tunnels to an in-memory server.
type forwardProxy struct {
	scheme string
	server *memnet.Listener
	delay  time.Duration
	hangs  atomic.Bool // new connections get no answer
	open   atomic.Int64
}

func (p *forwardProxy) dial(context.Context, string, string) (net.Conn, error) {
	client, near := net.Pipe()
	go p.serve(near)
	return client, nil
}

func (p *forwardProxy) serve(near net.Conn) {
	p.open.Add(1)
	defer p.open.Add(-1)
	if p.hangs.Load() {
		_, _ = io.Copy(io.Discard, near)
		return
	}

	time.Sleep(p.delay)
	for _, reply := range tunnelReplies[p.scheme] {
		_, _ = near.Read(make([]byte, 1024))
		_, _ = io.WriteString(near, reply)
	}

	far, err := p.server.Dial(context.Background(), "", "")
	if err != nil {
		return
	}
	defer far.Close()
	go func() { _, _ = io.Copy(near, far) }()
	_, _ = io.Copy(far, near)
}

// behindEachProxy runs test on a fake clock for each kind of proxy. The server answers "ok".
func behindEachProxy(t *testing.T, test func(*testing.T, *forwardProxy, http.RoundTripper)) {
	t.Helper()
	issuer := httptest.NewTLSServer(nil)
	issuer.Close()
	answer := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })

	for scheme := range tunnelReplies {
		t.Run(scheme, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				proxy := &forwardProxy{scheme: scheme, server: memnet.Listen()}
				web := &http.Server{Handler: answer}
				go func() { _ = web.Serve(tls.NewListener(proxy.server, issuer.TLS)) }()
				defer web.Close()

				base := &http.Transport{
					Proxy:               http.ProxyURL(&url.URL{Scheme: scheme, Host: "proxy.test:1080"}),
					DialContext:         proxy.dial,
					TLSClientConfig:     issuer.Client().Transport.(*http.Transport).TLSClientConfig,
					TLSHandshakeTimeout: handshakeTimeout,
				}
				defer base.CloseIdleConnections()
				test(t, proxy, Limit(base))
			})
		})
	}
}

func TestRequestsSucceedSoonAfterAHungProxyRecovers(t *testing.T) {
	behindEachProxy(t, func(t *testing.T, proxy *forwardProxy, limited http.RoundTripper) {
		proxy.hangs.Store(true)
		for range initialLimit {
			go describeGet(limited, proxiedURL)
		}
		synctest.Wait()
		proxy.hangs.Store(false)

		began := time.Now()
		got := describeGet(limited, proxiedURL)
		if took := time.Since(began); got != "ok" || took > handshakeTimeout {
			t.Errorf("got %q after %v, want ok within %v", got, took, handshakeTimeout)
		}

		time.Sleep(2 * tunnelTimeout)
		if open := proxy.open.Load(); open != 1 {
			t.Errorf("%d connections are still open, want only the one that works", open)
		}
	})
}

func TestSlowProxyMayExceedTheHandshakeTimeout(t *testing.T) {
	behindEachProxy(t, func(t *testing.T, proxy *forwardProxy, limited http.RoundTripper) {
		proxy.delay = 4 * handshakeTimeout
		if got := describeGet(limited, proxiedURL); got != "ok" {
			t.Errorf("got %q, want ok", got)
		}

		time.Sleep(2 * tunnelTimeout)
		if open := proxy.open.Load(); open != 1 {
			t.Errorf("%d connections are open, want the one kept for reuse", open)
		}
	})
}
