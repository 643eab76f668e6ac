package request

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/oncelog/oncelog/server/internal/problem"
)

// maxHeaderFields limits the number of distinct header names in a request, because a short header takes many
// times its length in memory.
const maxHeaderFields = 100

func (p *Pipeline) newHeadersTooLargeError() *problem.Error {
	return problem.New(problem.CodeHeadersTooLarge,
		fmt.Sprintf("the request has more than %d header fields or %d bytes of them",
			maxHeaderFields, p.config.MaxHeaderBytes))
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

	// Free the oversized headers now, because a slow client may take long to read the response. The map is
	// cleared in place because net/http references it too.
	clear(r.Header)
	return p.newHeadersTooLargeError()
}

// Refuse writes a JSON error response for a request that net/http rejected before calling any handler. status
// and reason come from the plain-text response that net/http would have sent. The connection must be closed
// afterwards.
func (p *Pipeline) Refuse(w io.Writer, status int, reason, remote string) error {
	refusal := problem.MalformedSentence("", "the request is not valid HTTP: "+reason)
	if status == http.StatusRequestHeaderFieldsTooLarge {
		refusal = p.newHeadersTooLargeError()
	}

	// The real request could not be parsed, so use a placeholder. The path "*" stands for the server as a
	// whole, as in OPTIONS *.
	r := &http.Request{URL: &url.URL{Path: "*"}, Header: http.Header{}, RemoteAddr: remote}
	recorder := responseRecorder{
		Response: http.Response{ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{}, Close: true},
	}
	p.Observe(Handler(func(*Exchange, *http.Request) error { return refusal })).ServeHTTP(&recorder, r)

	recorder.Body = io.NopCloser(&recorder.body)
	recorder.ContentLength = int64(recorder.body.Len())
	return recorder.Response.Write(w)
}

// responseRecorder is an [http.ResponseWriter] that buffers the response in memory.
type responseRecorder struct {
	http.Response
	body bytes.Buffer
}

func (r *responseRecorder) Header() http.Header         { return r.Response.Header }
func (r *responseRecorder) WriteHeader(status int)      { r.StatusCode = status }
func (r *responseRecorder) Write(b []byte) (int, error) { return r.body.Write(b) }
