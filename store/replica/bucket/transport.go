package bucket

import (
	"io"
	"net/http" //nolint:depguard // this package is an HTTP client of the object store
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/oncelog/oncelog/store/replica/internal/stall"
)

// progressTransport reports the bytes that a request sends and receives to the idle timers in its context
// (package [stall]), so that a slow transfer does not time out while it makes progress.
type progressTransport struct{ next http.RoundTripper }

func newTransport(secure bool) (progressTransport, error) {
	next, err := minio.DefaultTransport(secure)
	if err != nil {
		return progressTransport{}, err
	}
	next.ResponseHeaderTimeout = completeStallTimeout // a fallback for callers that set no timeout of their own
	return progressTransport{next}, nil
}

// client returns an HTTP client that uses this transport and follows no redirects. A timeout of 0 means no
// timeout.
func (t progressTransport) client(timeout time.Duration) *http.Client {
	return &http.Client{
		Transport:     t,
		Timeout:       timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// RoundTrip implements [http.RoundTripper].
func (t progressTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx := request.Context()
	// A wrapped http.NoBody would be sent without a Content-Length.
	if request.Body != nil && request.Body != http.NoBody {
		request = request.WithContext(ctx) // makes a copy, because a RoundTripper must not modify the caller's request
		request.Body = progressReportingBody{request.Body, func(n int) { stall.Sent(ctx, n) }}
	}

	response, err := t.next.RoundTrip(request)
	// Sending the body extended the idle timeouts to let network buffers drain. The round trip is over, so
	// reset them to their normal length, even if the request failed.
	if ctx.Err() == nil {
		stall.Received(ctx)
	}

	if err == nil {
		response.Body = progressReportingBody{response.Body, func(int) { stall.Received(ctx) }}
	}
	return response, err
}

// progressReportingBody wraps a request or response body, and calls report with the number of bytes of each read.
type progressReportingBody struct {
	io.ReadCloser
	report func(n int)
}

func (b progressReportingBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.report(n)
	}
	return n, err
}
