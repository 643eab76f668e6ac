package relay

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"
)

// appendOptions are the parts of an append that [producer.Client.AppendBatch] has no parameters for. They reach the
// transport in the request's context.
type appendOptions struct {
	bookmark string
	copied   bool // the batch is one record, of which only the value counts against the target's limits
}

type appendOptionsKey struct{}

func withAppendOptions(ctx context.Context, o appendOptions) context.Context {
	return context.WithValue(ctx, appendOptionsKey{}, o)
}

// NewTransport returns the transport for [Config.Target], which adds the relay's bookmarks to its appends. It has the
// timeouts of the Go client's own transport.
func NewTransport(config *tls.Config) http.RoundTripper {
	return appendOptionsTransport{&http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 5 * time.Second, KeepAlive: 15 * time.Second}).DialContext,
		TLSClientConfig:     config,
		TLSHandshakeTimeout: 5 * time.Second,
		MaxIdleConnsPerHost: 2 * maxActivePartitions,
		IdleConnTimeout:     90 * time.Second,
		WriteBufferSize:     64 << 10,
		ForceAttemptHTTP2:   true,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: 10 * time.Second, PingTimeout: 5 * time.Second},
	}}
}

type appendOptionsTransport struct{ next http.RoundTripper }

func (t appendOptionsTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	o, ok := r.Context().Value(appendOptionsKey{}).(appendOptions)
	if !ok {
		return t.next.RoundTrip(r)
	}

	r = r.Clone(r.Context())
	r.Header.Set("Producer-Bookmark", o.bookmark)
	if o.copied {
		query := r.URL.Query()
		query.Set("copied", "true")
		r.URL.RawQuery = query.Encode()
	}
	return t.next.RoundTrip(r)
}
