package producer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/textfile"
)

// WithToken sends a bearer token with every request. It removes surrounding whitespace and quotes, which a
// token from an environment variable may have.
func WithToken(token string) ClientOption {
	token = textfile.Unquote(token)
	return withClientToken(func(context.Context) (string, error) { return token, nil })
}

// withClientToken is [WithTokenFunc] for a function that ignores its context.
func withClientToken(f func(context.Context) (string, error)) ClientOption {
	return func(c *Client) { c.tokens = &tokenSource{get: f, ignoresContext: true} }
}

// WithTokenFunc calls f for each request, and sends the result as a bearer token. f must be safe for concurrent
// use, and should keep a token until it is about to expire, as a TokenSource of golang.org/x/oauth2 does. If f
// is nil, no token is sent.
//
// The token may depend on the caller's context, so concurrent calls of [Producer.Append] do not share requests.
//
// Whitespace around the result is removed. An empty result is sent too, so f should return an error if it has no token.
//
// Until f has returned its first token, its error fails the request with [CodeInvalidArgument], because the cause is
// probably a wrong setting. Later errors are retryable, with [CodeUnreachable], like an outage of the server.
func WithTokenFunc(f func(context.Context) (string, error)) ClientOption {
	return func(c *Client) {
		c.tokens = nil
		if f != nil {
			c.tokens = &tokenSource{get: f}
		}
	}
}

// WithTokenFile sends the bearer token that a file contains. The file is read for every request, so the token
// can be rotated while the program runs. If the file cannot be read or contains no valid token, the last token
// that was read is used.
func WithTokenFile(path string) ClientOption {
	var last atomic.Value
	return withClientToken(func(context.Context) (string, error) {
		token, err := textfile.ReadToken(path)
		if err == nil {
			last.Store(token)
		}
		if token, ok := last.Load().(string); ok {
			return token, nil
		}
		return "", err
	})
}

// A tokenSource gives each request its bearer token. A nil *tokenSource sends none.
type tokenSource struct {
	get            func(context.Context) (string, error)
	ignoresContext bool // get returns the same token for all callers

	hasWorked atomic.Bool // get has returned a token
	isRefused atomic.Bool // the server has refused a token permanently, and has accepted none since
}

func (s *tokenSource) isSameForAllCallers() bool { return s == nil || s.ignoresContext }

// A sentToken is the token of one request.
type sentToken struct {
	text           string
	followsRefusal bool // it was obtained after the server had refused another one
}

var errControlCharacterInToken = errors.New("the token contains a line break or another control character")

// current returns the token to send. One that comes from a file or a command often ends in a line feed. net/http
// refuses a header with such a character, and its error would look like that of an unreachable server.
func (s *tokenSource) current(ctx context.Context) (string, error) {
	text, err := s.get(ctx)
	if err != nil {
		return "", err
	}

	text = strings.TrimSpace(text)
	if strings.ContainsFunc(text, func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f }) {
		return "", errControlCharacterInToken
	}
	return text, nil
}

// authorize sets the Authorization header of req, which was built from r.
func (s *tokenSource) authorize(ctx context.Context, r *apiRequest, req *http.Request) (sentToken, *Error) {
	if s == nil {
		return sentToken{}, nil
	}

	followsRefusal := s.isRefused.Load()
	text, err := s.current(ctx)
	if err != nil && !s.hasWorked.Load() {
		return sentToken{}, r.newNotSentError(fmt.Errorf("bearer token: %w", err))
	}
	if err != nil {
		e := r.annotateRequestError(ctx, Error{Code: CodeUnreachable, Detail: "the token function failed", Err: err})
		e.Outcome = openapi.NotApplied
		return sentToken{}, e
	}

	if !s.hasWorked.Load() { // concurrent requests should not all write to one cache line
		s.hasWorked.Store(true)
	}
	req.Header.Set("Authorization", "Bearer "+text)
	return sentToken{text, followsRefusal}, nil
}

func (s *tokenSource) noteAccepted() {
	if s != nil && s.isRefused.Load() {
		s.isRefused.Store(false)
	}
}

// noteRefused takes a token that the server has refused permanently. It reports whether a retry may succeed all the
// same, because the token was rotated while the request was in flight.
func (s *tokenSource) noteRefused(ctx context.Context, refused sentToken) (isRotated bool) {
	if s == nil {
		return false
	}
	s.isRefused.Store(true)

	// A function that signs a new JWT for each call seems to rotate all the time. Without this limit of one retry,
	// its workers would never stop after their grant has been revoked.
	if isJWT := strings.Count(refused.text, ".") == 2; isJWT && refused.followsRefusal {
		return false
	}

	current, err := s.current(ctx)
	return err == nil && current != refused.text
}
