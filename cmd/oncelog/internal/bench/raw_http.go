package bench

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// requestTimeout limits both the duration of one request and the total time for which a rejected batch is
// retried.
const requestTimeout = 30 * time.Second

// rawHTTPConn is a minimal HTTP/1.1 client connection that sends one request at a time. The net/http client
// needs three times as much CPU for a 1 KiB append, which would slow down a server that is benchmarked on the
// same machine.
type rawHTTPConn struct {
	conn          net.Conn
	in            *bufio.Reader
	pathPrefix    string // path of the server's base URL, prepended to every request path
	commonHeaders string // preformatted header lines that every request includes
}

// dial opens a TCP or TLS connection to the target server. All requests on the connection use contentType.
func dial(ctx context.Context, t *Target, contentType string) (*rawHTTPConn, error) {
	u, err := url.Parse(t.URL)
	if err != nil {
		return nil, err
	}

	c := &rawHTTPConn{
		pathPrefix:    strings.TrimRight(u.EscapedPath(), "/"),
		commonHeaders: "Host: " + u.Host + "\r\nContent-Type: " + contentType + "\r\n",
	}
	if t.Token != "" {
		c.commonHeaders += "Authorization: Bearer " + t.Token + "\r\n"
	}

	plain := &net.Dialer{Timeout: requestTimeout}
	dial, port := plain.DialContext, "80"
	if u.Scheme == "https" {
		dial, port = (&tls.Dialer{NetDialer: plain, Config: t.TLS}).DialContext, "443"
	}
	if u.Port() != "" {
		port = u.Port()
	}

	c.conn, err = dial(ctx, "tcp", net.JoinHostPort(u.Hostname(), port))
	if err != nil {
		return nil, err
	}
	c.in = bufio.NewReader(c.conn)
	return c, nil
}

// roundTrip writes a preformatted HTTP request, and returns the status code and body of the response.
func (c *rawHTTPConn) roundTrip(head, content []byte) (status int, body []byte, err error) {
	if err := c.conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return 0, nil, err
	}

	request := net.Buffers{head, content}
	if _, err := request.WriteTo(c.conn); err != nil {
		return 0, nil, err
	}

	resp, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	return resp.StatusCode, body, err
}

// parseLeadingInt parses the decimal digits at the start of b. It returns -1 if there are none.
func parseLeadingInt(b []byte) int64 {
	end := 0
	for end < len(b) && b[end] >= '0' && b[end] <= '9' {
		end++
	}
	n, err := strconv.ParseInt(string(b[:end]), 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// jsonIntField extracts a non-negative integer field from compact JSON by substring search, without parsing the
// JSON. name must include the quotes and the colon. It returns -1 if the field is missing.
func jsonIntField(object []byte, name string) int64 {
	at := bytes.Index(object, []byte(name))
	if at < 0 {
		return -1
	}
	return parseLeadingInt(object[at+len(name):])
}
