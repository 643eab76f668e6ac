package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
)

const binaryContentType = "Content-Type: application/octet-stream\r\n"

// An appendProtocol is a way to append one record in one HTTP request, so that the server recognises a retry.
type appendProtocol struct {
	// resource returns the path of the topic or stream that a caller writes to. It is created with PUT before
	// the first append, and deleted at the end.
	resource func(caller int) string
	// needsProducerID makes each caller ask the server for a producer id first.
	needsProducerID bool
	// request returns the path, the headers and the body of a connection's next append.
	request func(c *httpConnection, value []byte) (path, headers string, body []byte)
}

var (
	withIdempotencyKeys = appendProtocol{
		resource: func(int) string { return "/topics/" + topic },
		request: func(c *httpConnection, value []byte) (string, string, []byte) {
			return c.resource + "/records",
				fmt.Sprintf("%sIdempotency-Key: %d-%d\r\n", binaryContentType, c.caller, c.sequence), value
		},
	}
	withJSONBatches = appendProtocol{
		resource:        withIdempotencyKeys.resource,
		needsProducerID: true,
		request: func(c *httpConnection, value []byte) (string, string, []byte) {
			body := fmt.Appendf(nil, `{"pid":%d,"epoch":0,"baseSeq":%d,"records":[{"value":%s}]}`,
				c.producerID, c.sequence, value)
			return c.resource + "/partitions/0/batches", "Content-Type: application/json\r\n", body
		},
	}
	withOwnStreams = appendProtocol{
		resource: func(caller int) string { return fmt.Sprintf("/v1/stream/%s-%d", topic, caller) },
		request:  durableStreamRequest,
	}
	withSharedStream = appendProtocol{
		resource: func(int) string { return "/v1/stream/" + topic },
		request:  durableStreamRequest,
	}
)

func durableStreamRequest(c *httpConnection, value []byte) (path, headers string, body []byte) {
	const format = "%sProducer-Id: caller-%d\r\nProducer-Epoch: 0\r\nProducer-Seq: %d\r\n"
	return c.resource, fmt.Sprintf(format, binaryContentType, c.caller, c.sequence), value
}

// An httpClient has one connection for each caller, and uses no client library. It writes requests straight to
// the socket, because http.Transport would take about as much processor time as the servers that are measured.
type httpClient struct {
	protocol    appendProtocol
	connections []*httpConnection
}

// An httpConnection is the connection of one caller, who sends one request at a time.
type httpConnection struct {
	socket net.Conn
	in     *bufio.Reader
	out    *bufio.Writer

	caller     int
	resource   string
	producerID int64
	sequence   int // the number of appends so far
}

// dialHTTP connects to a server whose address may be a URL.
func dialHTTP(ctx context.Context, address string) (*httpConnection, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(address, "http://"))
	if err != nil {
		return nil, err
	}
	return &httpConnection{socket: socket, in: bufio.NewReader(socket), out: bufio.NewWriter(socket)}, nil
}

// connect opens the connections of all callers, and creates what they write to.
func (p appendProtocol) connect(ctx context.Context, address string, _ int) (client, error) {
	url, _, _ := strings.Cut(address, ",")
	h := &httpClient{protocol: p}
	for caller := range mostCallers {
		c, err := dialHTTP(ctx, url)
		if err != nil {
			return nil, err
		}
		c.caller, c.resource = caller, p.resource(caller)
		h.connections = append(h.connections, c)

		if h.ownsResource(c) {
			if _, err := c.roundTrip(http.MethodPut, c.resource, c.creationHeaders(), nil); err != nil {
				return nil, err
			}
		}
		if p.needsProducerID {
			if err := c.requestProducerID(); err != nil {
				return nil, err
			}
		}
	}
	return h, disableSyncing(ctx, topic)
}

// ownsResource reports whether c creates and deletes its topic or stream. The first caller owns a shared one.
func (h *httpClient) ownsResource(c *httpConnection) bool {
	return c.caller == 0 || c.resource != h.connections[0].resource
}

func (h *httpClient) produceSync(_ context.Context, caller int, value []byte) error {
	c := h.connections[caller]
	path, headers, body := h.protocol.request(c, value)
	c.sequence++
	_, err := c.roundTrip(http.MethodPost, path, headers, body)
	return err
}

func (h *httpClient) deleteTopicAndClose(context.Context) (err error) {
	for _, c := range h.connections {
		if h.ownsResource(c) {
			_, deleteErr := c.roundTrip(http.MethodDelete, c.resource, "", nil)
			err = errors.Join(err, deleteErr)
		}
		err = errors.Join(err, c.socket.Close())
	}
	return err
}

// creationHeaders returns the headers of the PUT that creates the resource. A Durable Stream is created with the
// media type of its appends.
func (c *httpConnection) creationHeaders() string {
	if strings.HasPrefix(c.resource, "/v1/stream/") {
		return binaryContentType
	}
	return ""
}

func (c *httpConnection) requestProducerID() error {
	body, err := c.roundTrip(http.MethodPost, "/producers", "", nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, &struct{ PID *int64 }{&c.producerID})
}

// send sends a request, and returns when the response has begun.
func (c *httpConnection) send(method, path, headers string, body []byte) (*http.Response, error) {
	fmt.Fprintf(c.out, "%s %s HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n%s",
		method, path, headers, len(body), body)
	if err := c.out.Flush(); err != nil {
		return nil, err
	}
	return http.ReadResponse(c.in, nil)
}

// roundTrip sends a request, and returns the body of its response. It fails unless the server did what was asked.
// A duplicate is a failure too, because it would be counted although nothing was stored.
func (c *httpConnection) roundTrip(method, path, headers string, body []byte) ([]byte, error) {
	response, err := c.send(method, path, headers, body)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	content, err := io.ReadAll(response.Body)
	// The Durable Streams protocol responds to a duplicate with 204.
	duplicate := method == http.MethodPost && response.StatusCode == http.StatusNoContent ||
		bytes.Contains(content, []byte(`"duplicate":true`))
	if err == nil && (response.StatusCode >= http.StatusMultipleChoices || duplicate) {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, content)
	}
	return content, err
}
