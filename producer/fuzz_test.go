package producer_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/textfile"
)

// A cannedResponse is a transport that gives the same response to every request.
type cannedResponse struct {
	status     int
	media      string
	retryAfter string
	body       []byte
}

// newCannedResponse maps any number to a status that a server may send, from 200 to 599.
func newCannedResponse(status uint16, media, retryAfter string, body []byte) cannedResponse {
	return cannedResponse{status: 200 + int(status)%400, media: media, retryAfter: retryAfter, body: body}
}

func (c cannedResponse) RoundTrip(r *http.Request) (*http.Response, error) {
	h := http.Header{}
	h["Content-Type"] = []string{c.media}
	if c.retryAfter != "" {
		h["Retry-After"] = []string{c.retryAfter}
	}
	return &http.Response{
		Status: strconv.Itoa(c.status), StatusCode: c.status, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: h, Body: io.NopCloser(bytes.NewReader(c.body)), ContentLength: int64(len(c.body)), Request: r,
	}, nil
}

func (c cannedResponse) client(t *testing.T) *producer.Client {
	t.Helper()
	client, err := producer.NewClient("http://oncelog.test", producer.WithTransport(c))
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// checkResult checks that an error has all the fields that a caller decides by. Without an error, the response must
// have a 2xx status, and its body must be valid JSON for other parsers too.
func (c cannedResponse) checkResult(t *testing.T, err error) {
	t.Helper()
	if err == nil {
		if c.status > 299 || !json.Valid(c.body) {
			t.Errorf("the client accepted status %d with the body %q, want an error", c.status, c.body)
		}
		return
	}

	e := wantTypedError(t, err)
	switch {
	case e == nil:
	case e.Op == "" || e.RequestID == "" || e.Status != c.status:
		t.Errorf("got %+v, want an operation, a request ID and the status %d", e, c.status)
	case e.FromServer != (e.Problem != nil), e.FromServer && c.media == "text/html", e.FromServer && c.status < 300:
		t.Errorf("FromServer = %t with the problem %+v, want both or neither, and neither for HTML or 2xx",
			e.FromServer, e.Problem)
	case !e.FromServer && e.Code != producer.CodeForeignAnswer:
		t.Errorf("got the code %q for a foreign response, want %q", e.Code, producer.CodeForeignAnswer)
	case e.RetryAfter < 0 || e.RetryAfter > time.Hour:
		t.Errorf("RetryAfter = %v, want 0 to 1h", e.RetryAfter)
	}
}

// wantTypedError checks that err is an [*producer.Error] with a code and one of the outcomes.
func wantTypedError(t *testing.T, err error) *producer.Error {
	t.Helper()
	e, ok := errors.AsType[*producer.Error](err)
	if !ok {
		t.Errorf("got the %T %v, want a *producer.Error", err, err)
		return nil
	}

	switch e.Outcome {
	case openapi.NotApplied, openapi.Applied, openapi.Unknown:
	default:
		t.Errorf("got the outcome %q, want not-applied, applied or unknown", e.Outcome)
	}
	if e.Code == "" || e.Error() == "" {
		t.Errorf("got %+v, want a code and a message", e)
	}

	return e
}

// FuzzAppendAnswer checks that the client either accepts a response to an append or returns a typed error, and
// that a Producer which gets the response reports an outcome for every record.
func FuzzAppendAnswer(f *testing.F) {
	for _, body := range []string{
		`{"topic":"t","partition":0,"baseOffset":0,"lastOffset":0,"nextSeq":1,"duplicate":false,"appendedAt":"2026-01-02T03:04:05.678Z"}`,
		`{"topic":"t","partition":0,"baseOffset":null,"lastOffset":null,"nextSeq":1,"duplicate":true,"appendedAt":null}`,
		`{"topic":"t","partition":0,"baseOffset":7,"lastOffset":null,"nextSeq":1,"duplicate":false}`,
		`{"baseOffset":9223372036854775807,"lastOffset":-1}`, `{"nextSeq":1e400}`, `{}`, `null`, `[]`, ``, `{"topic":`,
	} {
		f.Add(uint16(0), "application/json", []byte(body))
	}

	f.Fuzz(func(t *testing.T, status uint16, media string, body []byte) {
		c := newCannedResponse(status, media, "", body)
		client := c.client(t)
		_, err := client.Append(t.Context(), "t", 0, openapi.AppendRequest{})
		c.checkResult(t, err)
		_, err = client.AppendBatch(t.Context(), "t", 0, producer.BatchOptions{Sequence: &producer.Sequence{}}, body)
		c.checkResult(t, err)
		checkProducer(t, c, "append")
	})
}

// FuzzProblem checks that any error response becomes a typed error, and that a Producer which gets the response
// reports an outcome for every record.
func FuzzProblem(f *testing.F) {
	for _, tt := range []struct {
		status     uint16
		retryAfter string
		body       string
	}{
		{
			209, "",
			`{"type":"/problems/out-of-order-sequence","status":409,"code":"out-of-order-sequence","retryable":true,"outcome":"not-applied","requestId":"r","expectedSeq":0,"receivedSeq":5,"lastSeq":null,"currentEpoch":null,"gap":5}`,
		},
		{
			209, "",
			`{"code":"producer-expired","outcome":"not-applied","lastEpoch":0,"lastSeq":0,"expiredAt":"x","action":"bump-epoch"}`,
		},
		{209, "", `{"code":"producer-expired","outcome":"not-applied","lastEpoch":9007199254740992,"lastSeq":-1}`},
		{209, "", `{"code":"sequence-reused","outcome":"not-applied","originalOffset":0}`},
		{204, "", `{"code":"unknown-producer-id","outcome":"not-applied"}`},
		{213, "", `{"code":"too-large","outcome":"not-applied","limit":-1,"actual":1}`},
		{213, "", `{"code":"too-large","outcome":"not-applied","limit":0,"actual":9}`},
		{303, "7", `{"code":"overloaded","retryable":true,"outcome":"unknown"}`},
		{303, "99999999999999999999", `{"code":"draining","retryable":true,"outcome":"not-applied"}`},
		{229, "Fri, 31 Dec 9999 23:59:59 GMT", `{"code":"rate-limited","outcome":"not-applied"}`},
		{300, "-1", `{"code":"internal","outcome":"perhaps"}`},
		{209, "", `{"title":"Conflict","status":409}`},
		{200, "", `{"code":7}`},
		{102, "", ``},
	} {
		f.Add(tt.status, tt.retryAfter, []byte(tt.body))
	}

	f.Fuzz(func(t *testing.T, status uint16, retryAfter string, body []byte) {
		c := newCannedResponse(status, openapi.ProblemContentType, retryAfter, body)
		client := c.client(t)
		_, err := client.AppendBatch(t.Context(), "t", 0, producer.BatchOptions{}, nil)
		c.checkResult(t, err)
		_, err = client.PartitionProducer(t.Context(), "t", 0, 0)
		c.checkResult(t, err)
		checkProducer(t, c, "append")
		checkProducer(t, c, "probe")
	})
}

// FuzzRecords checks that the client either accepts a response to a read or returns a typed error.
func FuzzRecords(f *testing.F) {
	for _, body := range []string{
		`{"records":[{"offset":0,"timestamp":"2026-01-02T03:04:05.678Z","key":"k","valueText":"v","headers":[{"name":"h","value":"w"}]}],"nextOffset":1,"highWatermark":1,"earliestOffset":0}`,
		`{"records":[{"offset":0,"value":{"a":[1,null]},"headers":[]},{"offset":1,"value":null}],"nextOffset":2,"highWatermark":2}`,
		`{"records":null,"nextOffset":-5}`, `{"records":[null]}`, `{"records":{}}`, `{"nextOffset":1.5}`,
		"{\"records\":[{\"valueText\":\"\xff\"}]}", `{"records":[],"records":[]}`, `<html>`, ``,
	} {
		f.Add(uint16(0), "application/json", []byte(body))
	}

	f.Fuzz(func(t *testing.T, status uint16, media string, body []byte) {
		c := newCannedResponse(status, media, "", body)
		_, err := c.client(t).Records(t.Context(), "t", 0, producer.Read{})
		c.checkResult(t, err)
		synctest.Test(t, func(t *testing.T) {
			checkFollower(t, c)
		})
	})
}

// checkFollower checks that a follower which always gets the response c neither spins nor goes back.
func checkFollower(t *testing.T, c cannedResponse) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	last, n := int64(math.MinInt64), 0
	for r, err := range c.client(t).Read(ctx, "t", 0, producer.Read{Wait: 25 * time.Second}) {
		switch n++; {
		case errors.Is(err, context.DeadlineExceeded):
		case err != nil:
			wantTypedError(t, err)
		case r.Offset <= last:
			t.Fatalf("got offset %d after %d, want increasing offsets", r.Offset, last)
		case n > 10_000:
			return
		}
		last = r.Offset
	}
}

// A replacingTransport replaces the first responses to one operation with a canned one.
type replacingTransport struct {
	transport *network
	with      cannedResponse
	op        string
	left      *atomic.Int32
}

func (i replacingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if parseRequest(r).Op != i.op || i.left.Add(-1) < 0 {
		return i.transport.RoundTrip(r)
	}
	if r.Body != nil {
		_ = r.Body.Close()
	}
	return i.with.RoundTrip(r)
}

// checkProducer gives a Producer the response c twice: either to its appends, or to the probes that ask whether
// they are stored.
func checkProducer(t *testing.T, c cannedResponse, op string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		start := time.Now()
		w.setFaults(func(r request) fault { // The producer probes once it has had no response for this long.
			return fault{loseResponse: op == "probe" && r.Op == "append" && time.Since(start) < 8*time.Second}
		})

		transport := replacingTransport{transport: w.network, with: c, op: op, left: new(atomic.Int32)}
		transport.left.Store(2)
		p := w.producer(shortTimeouts(producer.WithTransport(transport))...)

		futures := sendAll(p, 0, 2)
		_, _ = futures[0].Wait(t.Context())
		futures = append(futures, sendAll(p, 2, 2)...)
		_ = p.Close(t.Context()) // the error of a producer that had to stop

		for _, f := range futures {
			if _, err := f.Wait(t.Context()); err != nil {
				wantTypedError(t, err)
			}
		}
		if transport.left.Load() == 2 {
			t.Error("the producer never got the canned response")
		}
	})
}

// FuzzTokenFile checks that a token file's text is either sent unchanged, except for surrounding white space, or
// makes the request fail before it is sent. No error may reveal the token.
func FuzzTokenFile(f *testing.F) {
	for _, text := range []string{
		"onc_abc\n", "  token  ", "", "\n", "two\nlines", "ü", "\x00", "a\tb", strings.Repeat("x", 1<<16),
		"# a comment\nonc_abc", `TOKEN="onc_abc"`, "Bearer onc_abc",
	} {
		f.Add([]byte(text))
	}

	bareToken := regexp.MustCompile(`^[\w.~+/-]+=*$`)
	f.Fuzz(func(t *testing.T, text []byte) {
		path := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}

		seen := &authorizationRecorder{next: cannedResponse{status: http.StatusOK, media: "application/json", body: []byte(`{"pid":0,"epoch":0}`)}}
		client, err := producer.NewClient("http://oncelog.test", producer.WithTransport(seen), producer.WithTokenFile(path))
		if err != nil {
			t.Fatal(err)
		}

		clean, _ := textfile.Clean(text) // a file that is no text has no token
		token := strings.TrimSpace(string(clean))
		_, err = client.AllocateProducer(t.Context())

		// The client drops comments, NAME=, quotes and the word Bearer, so only a bare token must be sent whole.
		sent, isBearer := strings.CutPrefix(seen.authorization, "Bearer ")
		isFromFile := isBearer && sent != "" && strings.Contains(token, sent)

		switch {
		case err == nil && !isFromFile:
			t.Errorf("for the file %q, the client sent %q, want a token from the file", text, seen.authorization)
		case err == nil && bareToken.MatchString(token) && sent != token:
			t.Errorf("for the file %q, the client sent %q, want the whole token", text, seen.authorization)
		case err != nil && seen.authorization != "":
			t.Errorf("the token was sent, but the request failed: %v", err)
		case err != nil && len(token) > 3 && strings.Contains(err.Error(), token):
			t.Errorf("the error reveals the token %q: %v", token, err)
		}
	})
}

// An authorizationRecorder is a transport that keeps the Authorization header of the latest request.
type authorizationRecorder struct {
	next          cannedResponse
	authorization string
}

func (l *authorizationRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	l.authorization = r.Header.Get("Authorization")
	return l.next.RoundTrip(r)
}
