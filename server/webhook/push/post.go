package push

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// The body of a successful response is drained only so that the connection can be reused, so the time and
	// bytes spent on it are limited.
	drainTimeout     = 100 * time.Millisecond
	maxResponseBytes = 64 << 10
	// errorBodyTimeout is how long to wait for the body of an error response, which is shown to operators.
	errorBodyTimeout = time.Second
	// maxRetryAfter caps the delay that a target can request with a Retry-After header.
	maxRetryAfter = time.Hour
)

// post makes one attempt to deliver a record to the target by HTTP POST, with id as its webhook ID.
func (c *Client) post(ctx context.Context, t *Target, n *Name, r *Record, id string) (a Attempt) {
	a = Attempt{At: time.Now(), ID: id, Partition: r.Partition, Offset: r.Offset}
	defer func() { a.Duration = time.Since(a.At) }()
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()

	var connected, sent atomic.Bool
	withScheme := context.WithValue(ctx, usesTLSContextKey{}, t.url.Scheme == "https")
	traced := httptrace.WithClientTrace(withScheme, &httptrace.ClientTrace{
		// Clear both progress flags each time a connection is requested, because the request starts over if the
		// first connection turns out to be stale.
		GetConn: func(string) {
			connected.Store(false)
			sent.Store(false)
		},
		GotConn:      func(httptrace.GotConnInfo) { connected.Store(true) },
		WroteRequest: func(w httptrace.WroteRequestInfo) { sent.Store(w.Err == nil) },
	})

	req, err := http.NewRequestWithContext(traced, http.MethodPost, t.url.String(), bytes.NewReader(r.Value))
	if err != nil {
		a.Error = "the URL is not valid"
		return a
	}
	req.Header = t.requestHeaders(n, r, a.ID, a.At)
	if req.Header["User-Agent"] == nil {
		req.Header["User-Agent"] = []string{"oncelog"}
	}

	resp, err := roundTrip(c.transport(a.At), req)
	a.timedOut = err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded)
	switch {
	case err == nil:
		a.Status = resp.StatusCode
		a.retryAfter = parseRetryAfter(resp.Header.Get("Retry-After"), time.Now())
		defer resp.Body.Close()
		if a.Delivered() {
			readBody(io.Discard, resp, drainTimeout, cancel)
		} else {
			var body strings.Builder
			whole := readBody(&body, resp, errorBodyTimeout, cancel)
			a.Answer = redactedExcerpt(body.String(), whole, t.secretsToRedact(req.Header))
		}
	case a.timedOut && sent.Load():
		a.noResponseCause = causeTimeout
		a.Error = fmt.Sprintf("timeout: no answer within %v", t.Timeout)
	case a.timedOut:
		a.Error = fmt.Sprintf("timeout: the request could not be sent within %v", t.Timeout)
	case connected.Load() && ctx.Err() == nil && isClosedByPeer(err):
		// The target closed the connection while handling this request. A stale keep-alive connection cannot be
		// the cause, because roundTrip has already retried that case on a new connection.
		a.noResponseCause = causeClosed
		a.Error = connectionClosedMessage
	default:
		a.Error = describeRequestError(err)
	}
	return a
}

// readBody copies up to maxResponseBytes of the response body, and reports whether it reached the end. It calls
// abort if reading takes longer than limit.
func readBody(to io.Writer, resp *http.Response, limit time.Duration, abort func()) (whole bool) {
	if resp.ContentLength == 0 || resp.StatusCode < http.StatusOK {
		return true
	}
	timer := time.AfterFunc(limit, abort)
	defer timer.Stop()
	_, err := io.CopyN(to, resp.Body, maxResponseBytes)
	return errors.Is(err, io.EOF)
}

const (
	connectionClosedMessage = "the target closed the connection without an answer"
	pushStoppedMessage      = "the push was stopped"
)

// isClosedByPeer reports whether the other side closed or reset the connection. During the upload of a large
// body, this shows up as a write error, such as "broken pipe" or "use of closed network connection", instead of
// a read error.
func isClosedByPeer(err error) bool {
	if e, isNetwork := errors.AsType[*net.OpError](err); isNetwork {
		return (e.Op == "read" || e.Op == "write" || e.Op == "readfrom") && !e.Timeout()
	}
	return errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// describeRequestError returns a description of a failed request that is safe to display. It includes the
// error's text only for known error types, because other errors may quote the target's response, which may echo
// the request's secrets.
func describeRequestError(err error) string {
	if e, ok := errors.AsType[*RefusedError](err); ok {
		return e.Error()
	}
	if e, ok := errors.AsType[*net.DNSError](err); ok {
		return "cannot look up " + e.Name + ": " + e.Err
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Sprintf("%.300s", e.Error())
	}
	if e, ok := errors.AsType[*net.OpError](err); ok {
		return e.Op + ": " + e.Err.Error()
	}

	timeout, _ := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, context.Canceled):
		return pushStoppedMessage
	case timeout != nil && timeout.Timeout():
		return "timeout: no connection could be made"
	case errors.As(err, new(tls.RecordHeaderError)):
		return "the target does not speak TLS; is its URL http?"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return connectionClosedMessage
	}
	return "the connection ended without a valid HTTP answer"
}

// parseRetryAfter parses a Retry-After header, given in seconds or as an HTTP date, and caps it at
// maxRetryAfter. It returns 0 for an invalid value.
func parseRetryAfter(value string, now time.Time) time.Duration {
	if value == "" {
		return 0
	}
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if at, err := http.ParseTime(value); err == nil {
		return max(0, min(at.Sub(now), maxRetryAfter))
	}
	return 0
}
