package request

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/oncelog/oncelog/server/internal/problem"
)

// maxHeaderFields limits the number of a request's header fields: a short field takes many times its
// length in memory.
const maxHeaderFields = 100

func (p *Pipeline) newHeadersTooLargeError() *problem.Error {
	return problem.New(problem.CodeHeadersTooLarge, fmt.Sprintf("the request has more than %d header fields or %d bytes of them", maxHeaderFields, p.config.MaxHeaderBytes))
}

// CheckHeaders refuses requests whose header fields are too many or too large. net/http has a
// limit too; see [Pipeline.Refuse].
func (p *Pipeline) CheckHeaders(r *http.Request) error {
	n := len(r.RequestURI)
	for name, values := range r.Header {
		for _, v := range values {
			n += len(name) + len(v)
		}
	}
	if n <= p.config.MaxHeaderBytes && len(r.Header) <= maxHeaderFields {
		return nil
	}
	clear(r.Header) // frees the memory while a slow client reads the answer; net/http has the same map
	return p.newHeadersTooLargeError()
}

// Refuse writes the answer to a request that net/http refuses before any handler sees it, and
// would answer in plain text with this status and reason. The connection must then be closed.
func (p *Pipeline) Refuse(w io.Writer, status int, reason, remote string) error {
	refusal := problem.Malformed("", "the request is not valid HTTP: "+reason)
	if status == http.StatusRequestHeaderFieldsTooLarge {
		refusal = p.newHeadersTooLargeError()
	}
	// Nothing is known of the request. "*" stands for the server as a whole, as in OPTIONS *.
	r := &http.Request{URL: &url.URL{Path: "*"}, Header: http.Header{}, RemoteAddr: remote}
	recorder := responseRecorder{Response: http.Response{ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{}, Close: true}}
	p.Observe(Handler(func(*Exchange, *http.Request) error { return refusal })).ServeHTTP(&recorder, r)
	recorder.Body, recorder.ContentLength = io.NopCloser(&recorder.body), int64(recorder.body.Len())
	return recorder.Response.Write(w)
}

// responseRecorder keeps an answer until it is complete.
type responseRecorder struct {
	http.Response
	body bytes.Buffer
}

func (r *responseRecorder) Header() http.Header         { return r.Response.Header }
func (r *responseRecorder) WriteHeader(status int)      { r.StatusCode = status }
func (r *responseRecorder) Write(b []byte) (int, error) { return r.body.Write(b) }
