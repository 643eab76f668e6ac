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

// requestTimeout limits the time of a request, and the time during which a refused batch is retried.
const requestTimeout = 30 * time.Second

// rawHTTPConn is an HTTP/1.1 connection for one request at a time. For a 1 KiB append, the client of
// net/http needs three times as much CPU time, which would slow down a server on the same machine.
type rawHTTPConn struct {
	conn          net.Conn
	in            *bufio.Reader
	pathPrefix    string // prefix of all paths
	commonHeaders string // header fields of all requests
}

// dial opens a connection to a target.
func dial(ctx context.Context, t *Target, media string) (*rawHTTPConn, error) {
	u, err := url.Parse(t.URL)
	if err != nil {
		return nil, err
	}
	c := &rawHTTPConn{pathPrefix: strings.TrimRight(u.EscapedPath(), "/"), commonHeaders: "Host: " + u.Host + "\r\nContent-Type: " + media + "\r\n"}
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

// roundTrip writes a request and reads the answer.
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

// parseLeadingInt parses the digits at the start of b; −1: there are none.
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

// jsonIntField returns the integer member of a flat JSON object without white space; −1: it has none.
// name includes the quotes and the colon.
func jsonIntField(object []byte, name string) int64 {
	at := bytes.Index(object, []byte(name))
	if at < 0 {
		return -1
	}
	return parseLeadingInt(object[at+len(name):])
}
