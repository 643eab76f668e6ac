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
	// The body of a success is read only to reuse the connection, so little time and few bytes are spent on it.
	drainTimeout     = 100 * time.Millisecond
	maxResponseBytes = 64 << 10
	// errorBodyTimeout is how long the body of a failure may take, which people want to read.
	errorBodyTimeout = time.Second
	// maxRetryAfter limits how long a target can make a push wait.
	maxRetryAfter = time.Hour
)

// post makes one attempt to send a record under an id.
func (c *Client) post(ctx context.Context, t *Target, n *Name, r *Record, id string) (a Attempt) {
	a = Attempt{At: time.Now(), ID: id, Partition: r.Partition, Offset: r.Offset}
	defer func() { a.Duration = time.Since(a.At) }()
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	var connected, sent atomic.Bool
	traced := httptrace.WithClientTrace(context.WithValue(ctx, usesTLSContextKey{}, t.url.Scheme == "https"), &httptrace.ClientTrace{
		GetConn: func(string) { // roundTrip replaces a connection that has gone stale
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
	if req.Header = t.requestHeaders(n, r, a.ID, a.At); req.Header["User-Agent"] == nil {
		req.Header["User-Agent"] = []string{"oncelog"}
	}
	resp, err := roundTrip(c.transport(a.At), req)
	a.timedOut = err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded)
	switch {
	case err == nil:
		a.Status, a.retryAfter = resp.StatusCode, parseRetryAfter(resp.Header.Get("Retry-After"), time.Now())
		defer resp.Body.Close()
		if a.Delivered() {
			readBody(io.Discard, resp, drainTimeout, cancel)
		} else {
			var body strings.Builder
			whole := readBody(&body, resp, errorBodyTimeout, cancel)
			a.Answer = redactedExcerpt(body.String(), whole, t.secretsToRedact(req.Header))
		}
	case a.timedOut && sent.Load():
		a.noResponseCause, a.Error = causeTimeout, fmt.Sprintf("timeout: no answer within %v", t.Timeout)
	case a.timedOut:
		a.Error = fmt.Sprintf("timeout: the request could not be sent within %v", t.Timeout)
	case connected.Load() && ctx.Err() == nil && isClosedByPeer(err):
		// This was a new connection, or an answer had begun. If an old one was closed as idle just then,
		// roundTrip has sent the request again.
		a.noResponseCause, a.Error = causeClosed, connectionClosedMessage
	default:
		a.Error = describeRequestError(err)
	}
	return a
}

// readBody copies the beginning of an answer's body, and reports whether that was all of it.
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

// isClosedByPeer reports whether the other side has closed or reset the connection. During the upload of a large body, that
// fails the write instead of the read, with "broken pipe" or "use of closed network connection".
func isClosedByPeer(err error) bool {
	if e, isNetwork := errors.AsType[*net.OpError](err); isNetwork {
		return (e.Op == "read" || e.Op == "write" || e.Op == "readfrom") && !e.Timeout()
	}
	return errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// describeRequestError says why a request failed. It passes on only errors of known kinds: others may quote what the target
// has sent, and that may be an echo of the request with its secrets.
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

// parseRetryAfter parses the header Retry-After, which has seconds or a date. Anything else is 0.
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
