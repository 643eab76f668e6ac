package bucket

import (
	"io"
	"net/http" //nolint:depguard // this is the client's side of the object store's API
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/oncelog/oncelog/store/replica/internal/stall"
)

// progressTransport reports the progress of each request to the [stall] timers in its context.
type progressTransport struct{ next http.RoundTripper }

func newTransport(secure bool) (progressTransport, error) {
	next, err := minio.DefaultTransport(secure)
	if err != nil {
		return progressTransport{}, err
	}
	next.ResponseHeaderTimeout = completeStallTimeout // only for callers without a limit of their own
	return progressTransport{next}, nil
}

// client returns a client that gives up after some time, or never for 0, and follows no redirects.
func (t progressTransport) client(timeout time.Duration) *http.Client {
	return &http.Client{
		Transport: t, Timeout: timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// RoundTrip implements [http.RoundTripper].
func (t progressTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	ctx := request.Context()
	if request.Body != nil && request.Body != http.NoBody { // a wrapped one would be sent without a length
		request = request.WithContext(ctx) // a copy
		request.Body = progressBody{request.Body, func(n int) { stall.Sent(ctx, n) }}
	}
	response, err := t.next.RoundTrip(request)
	if ctx.Err() == nil { // after a failure, too, no bytes are under way any more
		stall.Received(ctx)
	}
	if err == nil {
		response.Body = progressBody{response.Body, func(int) { stall.Received(ctx) }}
	}
	return response, err
}

// progressBody reports how many bytes each read has got.
type progressBody struct {
	io.ReadCloser
	report func(n int)
}

func (b progressBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.report(n)
	}
	return n, err
}
