package request

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/web"
)

// errClientGone means that the client has disconnected.
var errClientGone = errors.New("the client has gone")

// Gone wraps a network read or write error to indicate that the client has disconnected, so that no error
// response is attempted. It returns nil if err is nil.
func Gone(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errClientGone, err)
}

var typeProblem = []string{"application/problem+json"}

// respondWithError sends the error response for err. If the client has disconnected or the response has already
// started, it panics with [http.ErrAbortHandler] to close the connection instead, because net/http would treat
// a normal return as the end of a successful response.
func (x *Exchange) respondWithError(err error) {
	r, c := x.request, &x.pipeline.config
	interrupted := problem.IsContext(err) && r.Context().Err() != nil
	switch {
	case interrupted && x.status == 0 && errors.Is(context.Cause(r.Context()), access.ErrEnded):
		err = x.newAccessRevokedError(err)
	case interrupted || x.status != 0 || errors.Is(err, errClientGone):
		x.clientGone = interrupted || errors.Is(err, errClientGone)
		x.truncated = !x.clientGone
		x.cause = err
		panic(http.ErrAbortHandler)
	case errors.Is(err, context.Canceled) && c.Draining.Err() != nil && problem.CodeOf(err) == store.CodeInternal:
		err = problem.Draining()
	}

	h := x.Header()
	for _, k := range [...]string{"Etag", "Content-Encoding", "Content-Length", "Location"} {
		h.Del(k) // drop headers that the handler had set for a successful response
	}

	body := problem.Answer(ProblemFromAccessError(err), h)
	x.code = body.Code
	logCause := body.Status >= http.StatusInternalServerError ||
		body.Code == problem.CodeMalformed || body.Code == access.CodeForbidden
	if logCause {
		x.cause = err
	}

	// An upload that is cut off is a disconnect, and not a refusal. Half a body cannot be matched with its retry, so its
	// finding would stay open although the records are stored.
	if isCutOff := errors.Is(x.body.err, io.ErrUnexpectedEOF); !isCutOff {
		x.afterRefusal = c.Observer.RequestRefused(r, x.Caller, body)
	}

	// Do not echo a very long path, or unauthenticated clients could use error responses to exhaust the
	// response memory pool.
	body.Instance = r.URL.EscapedPath()
	if len(body.Instance) > bufferedBytes {
		body.Instance = "/"
	}
	prefix := web.Prefix(r)
	body.Type = prefix + body.Type
	body.Instance = prefix + body.Instance
	body.RequestID = x.id[0]

	h["Content-Type"] = typeProblem
	h["Cache-Control"] = NoStore
	if err := x.JSON(body.Status, body); err != nil {
		x.cause = errors.Join(x.cause, err)
		panic(http.ErrAbortHandler)
	}
}

// newAccessRevokedError returns the error to send for a request that was cancelled because its caller's
// credentials were revoked, expired or changed.
func (x *Exchange) newAccessRevokedError(err error) error {
	changes := x.request.Method != http.MethodGet && x.request.Method != http.MethodHead && !x.stream
	// Report an unknown outcome if access was revoked while the storage engine was handling the write, because
	// it may still be committed. Only [access.ErrEnded] guarantees that nothing was written.
	if changes && !errors.Is(err, access.ErrEnded) {
		return problem.New(store.CodeCommitTimeout, "the caller's rights changed before the commit was confirmed")
	}

	// The request's context has been cancelled, but its JWT may have to be verified again.
	again := x.request.WithContext(context.WithoutCancel(x.request.Context()))
	if _, err := x.pipeline.config.Access.Authenticate(again, false); err != nil {
		return err
	}
	return &access.Error{
		Code:       access.CodeRateLimited,
		Detail:     "the caller's quota or rights have changed; ask again",
		RetryAfter: 1,
	}
}

// ProblemFromAccessError converts an [access.Error] to a [problem.Error] that carries its WWW-Authenticate or
// Retry-After header. It returns other errors unchanged.
func ProblemFromAccessError(err error) error {
	e, ok := errors.AsType[*access.Error](err)
	if !ok {
		return err
	}

	p := problem.New(store.Code(e.Code), e.Detail)
	p.Reason, p.Retryable = e.Reason, e.Retryable
	switch {
	case e.Challenge != "":
		p.Header = [2]string{"WWW-Authenticate", e.Challenge}
	case e.RetryAfter > 0:
		p.Header = [2]string{"Retry-After", strconv.FormatInt(e.RetryAfter, 10)}
	}
	return p
}
