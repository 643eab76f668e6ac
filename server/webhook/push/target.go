package push

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/signature"
	"github.com/oncelog/oncelog/store/batch"
)

const maxHeaders = 16

// Target configures where and how a push subscription delivers records. It must not be modified after it has
// been passed to a [Worker].
type Target struct {
	Timeout  time.Duration // time limit for one delivery attempt
	MaxDelay time.Duration // cap on the exponential backoff between retries
	// MaxAttempts is the number of failures after which a record is dead-lettered or skipped, if
	// DeadLetterTopic or Skip is set. Only failures that the record may have caused count; see [Failure].
	MaxAttempts     int
	DeadLetterTopic string
	Skip            bool // drop a record after MaxAttempts failures instead of dead-lettering it
	// Concurrency, if above 1, is the maximum number of requests in flight across all partitions. Otherwise
	// each partition sends one request at a time.
	Concurrency int
	// Rate is the maximum number of requests per second, including retries and resends. Requests are spaced
	// evenly. Zero means no limit.
	Rate float64

	url            *url.URL
	scheme         *signature.Scheme
	secrets        []string
	headers        http.Header
	forwardHeaders []string // lower-case names of the record headers that are sent as HTTP headers
	filter         recordFilter
}

// WithDefaults returns the push settings with default values filled in for unset fields.
func WithDefaults(p openapi.PushRequest) openapi.PushRequest {
	p.Preset = cmp.Or(p.Preset, "standard")
	p.TimeoutMs = cmp.Or(p.TimeoutMs, new(int64(15_000)))
	p.MaxDelayMs = cmp.Or(p.MaxDelayMs, new(int64(300_000)))
	p.MaxAttempts = cmp.Or(p.MaxAttempts, new(10))
	p.Concurrency = cmp.Or(p.Concurrency, new(1))
	return p
}

// NewTarget validates a push subscription's settings, and builds a [Target] from them. It does not check that
// numbers are in range. Any error is a [*signature.SettingError].
func NewTarget(p openapi.PushRequest) (t *Target, err error) {
	p = WithDefaults(p)
	t = &Target{
		Timeout:         time.Duration(*p.TimeoutMs) * time.Millisecond,
		MaxDelay:        time.Duration(*p.MaxDelayMs) * time.Millisecond,
		MaxAttempts:     *p.MaxAttempts,
		DeadLetterTopic: p.DeadLetterTopic,
		forwardHeaders:  signature.KeptHeaders(),
		secrets:         p.Secrets,
		Concurrency:     *p.Concurrency,
		Rate:            p.Rate,
	}

	if t.url, err = parseURL(p.URL); err != nil {
		return nil, &signature.SettingError{Member: "url", Detail: err.Error()}
	}
	if t.scheme, err = signature.NewSigner(p.Preset, p.Secrets); err != nil {
		return nil, err
	}

	if err := t.setHeaders(p.Headers); err != nil {
		return nil, &signature.SettingError{Member: "headers", Detail: err.Error()}
	}
	for i, name := range p.ForwardHeaders {
		if !signature.ValidHeaderName(name) || strings.Contains(name, "*") {
			return nil, &signature.SettingError{
				Member: "forwardHeaders/" + strconv.Itoa(i),
				Detail: "must be the whole name of an HTTP header",
			}
		}
		t.forwardHeaders = append(t.forwardHeaders, strings.ToLower(name))
	}

	if t.filter, err = parseFilter(p.Filter); err != nil {
		return nil, &signature.SettingError{Member: "filter", Detail: err.Error()}
	}
	return t, nil
}

// parseURL parses and validates a target's URL. The URL may contain secrets, so errors never quote it.
func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Hostname() == "" || strings.Contains(u.RawQuery, " ") {
		return nil, errors.New("must be an http or https URL, such as https://shop.example/events")
	}
	if n, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || n == 0) {
		return nil, errors.New("must have a port from 1 to 65535")
	}
	return u, nil
}

// Origin returns the part of the target's URL that is safe to display: the scheme, host and port.
func (t *Target) Origin() string { return t.url.Scheme + "://" + t.url.Host }

// Matches reports whether the target's filter lets a record through.
func (t *Target) Matches(r *batch.Record) bool { return t.filter.matches(&Record{Record: *r}) }

func (t *Target) setHeaders(given map[string]string) error {
	if len(given) > maxHeaders {
		return fmt.Errorf("must be at most %d", maxHeaders)
	}

	own := t.requestHeaders(&Name{}, &Record{}, "", time.Time{})
	t.headers = http.Header{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		switch canonical := http.CanonicalHeaderKey(name); {
		case !signature.ValidHeaderName(name):
			// The error does not quote the invalid name, because it may be a whole header line with a secret
			// value.
			return errors.New("has a name that HTTP does not allow")
		case own[canonical] != nil || canonical == recordKeyHeader || isTransportHeader(name):
			return fmt.Errorf("must not have %s, which the push sets itself", name)
		case t.headers[canonical] != nil:
			return fmt.Errorf("has %s twice", name)
		case !validHeaderValue(given[name]):
			return fmt.Errorf("has a line break or another control character in the value of %s", name)
		default:
			t.headers[canonical] = []string{given[name]}
		}
	}

	if user := t.url.User; user != nil && t.headers["Authorization"] == nil {
		password, _ := user.Password()
		t.headers.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	return nil
}

// isTransportHeader reports whether a header controls the connection or the message framing. Only the HTTP
// client may set such headers.
func isTransportHeader(name string) bool {
	return slices.Contains([]string{
		"connection", "content-length", "expect", "host", "keep-alive", "proxy-connection", "te", "trailer",
		"transfer-encoding", "upgrade",
	}, strings.ToLower(name))
}

func validHeaderValue(v string) bool {
	return !strings.ContainsFunc(v, func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f })
}

const recordKeyHeader = "Oncelog-Key"

// maxKeyHeaderBytes is the encoded key length above which the Oncelog-Key header is omitted. A record key can
// be 32 KiB long, but many servers reject requests with more than 8 or 16 KiB of headers.
const maxKeyHeaderBytes = 1 << 10

// requestHeaders returns the HTTP headers for one delivery attempt, including its signature.
func (t *Target) requestHeaders(n *Name, r *Record, id string, now time.Time) http.Header {
	h := http.Header{
		"Content-Type":      {r.contentType()},
		"Webhook-Id":        {id},
		"Idempotency-Key":   {id},
		"Oncelog-Topic":     {n.Topic},
		"Oncelog-Partition": {strconv.Itoa(r.Partition)},
		"Oncelog-Offset":    {strconv.FormatInt(r.Offset, 10)},
	}
	key := strings.ReplaceAll(url.QueryEscape(string(r.Key)), "+", "%20")
	if r.Key != nil && len(key) <= maxKeyHeaderBytes {
		h[recordKeyHeader] = []string{key}
	}

	t.scheme.Sign(h, id, r.Value, now)
	maps.Copy(h, t.headers)
	maps.Copy(h, t.forwardedHeaders(r, h))
	if name := t.scheme.IDHeader; name != "" && id != "" && h.Values(name) == nil {
		// A receiver that expects the signatures of a provider such as GitHub also expects its delivery ID
		// header.
		h.Set(name, id)
	}
	return h
}

// forwardedHeaders returns the record headers that should be sent as HTTP headers. It omits those that are
// invalid, reserved, or already present in set.
func (t *Target) forwardedHeaders(r *Record, set http.Header) http.Header {
	out := http.Header{}
	for _, h := range r.Headers {
		if !slices.Contains(t.forwardHeaders, strings.ToLower(h.Name)) {
			continue
		}
		if !signature.ValidHeaderName(h.Name) || !validHeaderValue(h.Value) {
			continue
		}
		isReserved := isTransportHeader(h.Name) || set.Values(h.Name) != nil ||
			strings.EqualFold(h.Name, recordKeyHeader)
		if !isReserved {
			out.Add(h.Name, h.Value)
		}
	}
	return out
}
