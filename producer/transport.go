package producer

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"time"
)

// newTransport is a transport with limits fit for a producer: many requests at a time to one host,
// none of them waiting for a lost peer for ever.
func newTransport(config *tls.Config, protocols *http.Protocols) *http.Transport {
	dialer := &net.Dialer{Timeout: 5 * time.Second, KeepAlive: 15 * time.Second}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return wholeWrites{conn}, nil
	}
	return &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           dial,
		TLSClientConfig:       config,
		Protocols:             protocols,
		TLSHandshakeTimeout:   5 * time.Second,
		MaxIdleConns:          256,
		MaxIdleConnsPerHost:   256, // the default of 2 would close and dial all the time
		IdleConnTimeout:       90 * time.Second,
		ExpectContinueTimeout: time.Second,
		WriteBufferSize:       64 << 10,
		ForceAttemptHTTP2:     true, // where TLS offers it
		// A dead HTTP/2 connection looks idle: ping it, or every request waits for its own timeout.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 10 * time.Second, PingTimeout: 5 * time.Second},
	}
}

// wholeWrites is a connection that sends the body of a request with one system call. net/http would copy a large batch
// in pieces of 32 KiB, and wake the server for each.
type wholeWrites struct{ net.Conn }

func (c wholeWrites) ReadFrom(r io.Reader) (int64, error) {
	if limited, ok := r.(*io.LimitedReader); ok {
		if body, ok := limited.R.(io.WriterTo); ok { // the limit is its length, because all our bodies are slices
			n, err := body.WriteTo(c.Conn)
			limited.N -= n
			return n, err
		}
	}
	return io.Copy(c.Conn, r)
}
