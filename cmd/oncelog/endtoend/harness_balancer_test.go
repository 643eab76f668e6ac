package endtoend

import (
	"context"
	"errors"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"sync/atomic"
	"testing"
)

// A balancer is a proxy that sends each request to a random gateway. Unlike with randomGatewayTransport, the clients
// keep their own transport, without which they do not combine batches.
type balancer struct {
	url string

	// These count the responses to POST /appends, without the probes.
	combinedStored, combinedFailed atomic.Int64
}

type balancerOptions struct {
	gateways      []*serverProcess
	lostResponses float64                                                   // the share that becomes a 502
	intercept     func(http.ResponseWriter, *http.Request) (responded bool) // for combined requests; may be nil
	// wrap returns the transport to the gateways, which sees the responses before any is lost. It may be nil.
	wrap func(http.RoundTripper) http.RoundTripper
}

func isCombinedRequest(r *http.Request) bool {
	return r.URL.Path == "/appends" && r.Header.Get("Prefer") != "probe"
}

func startBalancer(t *testing.T, o balancerOptions) *balancer {
	t.Helper()
	transport := &http.Transport{MaxIdleConnsPerHost: 100, DialContext: dialWithFailover(o.gateways)}
	t.Cleanup(transport.CloseIdleConnections)

	b := &balancer{}
	proxy := &httputil.ReverseProxy{
		Transport: transport,
		ErrorLog:  log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", o.gateways[rand.IntN(len(o.gateways))].listen
		},
		ModifyResponse: func(response *http.Response) error {
			if rand.Float64() < o.lostResponses {
				return errors.New("the response was dropped")
			}
			b.count(response)
			return nil
		},
	}

	if o.wrap != nil {
		proxy.Transport = o.wrap(transport)
	}

	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if o.intercept != nil && isCombinedRequest(r) && o.intercept(w, r) {
			b.combinedFailed.Add(1)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)

	b.url = s.URL
	return b
}

func (b *balancer) count(response *http.Response) {
	switch {
	case !isCombinedRequest(response.Request):
	case response.StatusCode == http.StatusOK:
		b.combinedStored.Add(1)
	default:
		b.combinedFailed.Add(1)
	}
}

// dialWithFailover connects to another gateway if one is down, as a load balancer would. The clients would otherwise
// spend most of the storm backing off.
func dialWithFailover(gateways []*serverProcess) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		for _, g := range gateways {
			if err != nil && g.listen != address {
				conn, err = new(net.Dialer).DialContext(ctx, network, g.listen)
			}
		}
		return conn, err
	}
}
