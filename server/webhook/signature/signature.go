// Package signature signs and verifies webhooks with the signature schemes of well-known senders such as Stripe
// and GitHub. It works only on headers and bytes. Start reading at [New] and [Scheme.Verify] in signature.go.
//
// A [Preset] describes one sender. To add a sender, define its preset in a new file, or in body.go if it signs
// only the body, and add it to the presets list. Many senders need no preset of their own, because the
// configurable presets in hmac.go and token.go cover them.
//
// This package is an implementation detail of oncelog, and can change in any release.
package signature

import (
	"crypto/hmac"
	"errors"
	"fmt"
	"hash"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

var presets = []*Preset{standard, stripe, github, shopify, slack, twilio, custom, token}

// Preset describes how one webhook sender signs its requests and identifies its events.
type Preset struct {
	Name string
	// Header is the name of the HTTP header that carries the signature.
	Header string
	// IDFrom lists selectors for the event ID, such as "body:/id". The first selector that finds a value in the
	// request is used.
	IDFrom []string
	// IDHeader names the header that carries the event ID, if the signature does not cover it. A push
	// subscription that signs with this preset fills the header in.
	IDHeader string
	// Kept lists the request headers that are stored with each record, in lower case.
	Kept []string
	// Receipt is the response that the sender expects after an event is stored. It is nil if the sender accepts
	// any success response.
	Receipt *Reply

	// headerAliases maps alternative header names, such as Svix-Id, to the names that the preset uses.
	headerAliases map[string]string
	// decodeSecret converts a configured secret into the HMAC key. If it is nil, the secret's bytes are the
	// key.
	decodeSecret func(secret string) ([]byte, error)
	// configure validates the options and applies them to p, which is a copy of the preset. It is nil if the
	// preset takes no options.
	configure func(p *Preset, o Options) error
	// parseSignatures extracts the signatures, the signed payload and the timestamp from a request. It is
	// called only if the signature header is present.
	parseSignatures func(r *Request) (requestSignatures, error)
	// sign adds the signature headers to an outgoing request. If it is nil, the preset can only verify, and
	// push subscriptions cannot use it.
	sign func(h http.Header, keys [][]byte, id, seconds string, body []byte)
	// unsignedHandshake and signedHandshake build the response to a request with which the sender tests the
	// webhook URL. They return nil for all other requests.
	unsignedHandshake func(r *Request, key []byte) *Reply
	signedHandshake   func(r *Request) *Reply
	// verifyToken is the token that [Scheme.Subscribe] expects in Meta's URL verification request. If it is
	// empty, that handshake is disabled.
	verifyToken string
	// sendsPlainSecret is true if the header carries the secret itself instead of a signature. Such a preset
	// has no parseSignatures function.
	sendsPlainSecret bool
}

// Options holds the additional settings of the configurable presets: twilio, hmac and token.
type Options struct {
	PublicURL string // the URL that Twilio calls and signs; twilio preset only
	Header    string // the header with the signature or secret; hmac and token presets only
	// These fields apply only to the hmac preset:
	//
	//   - Prefix is the text before the signature, such as "sha256=".
	//   - Encoding is how the signature is written, such as "hex".
	//   - Hash is the hash algorithm, such as "sha256".
	Prefix, Encoding, Hash string
	// These fields apply only to the hmac preset:
	//
	//   - Signed is a template for the signed bytes, such as "{timestamp}.{body}".
	//   - TimestampFrom says where in the request to find the timestamp.
	//   - VerifyToken is the token that Meta sends when it verifies the webhook URL.
	Signed, TimestampFrom, VerifyToken string
}

// SettingError reports an invalid field in the settings of a webhook source or a push subscription.
type SettingError struct {
	Member string // path of the invalid field in the API request, such as "secrets/0"
	Detail string // what is wrong with the field; never contains a secret
}

func (e *SettingError) Error() string { return e.Member + " " + e.Detail }

// Request is an incoming webhook.
type Request struct {
	Header http.Header
	Query  string // the raw query string, without the question mark
	Body   []byte
}

// Reply is an HTTP response in the form that a webhook sender expects.
type Reply struct {
	Status int
	Header http.Header
	Body   string
}

// requestSignatures holds the signatures found in a request, and the payloads that the sender may have signed.
// The request is authentic if any signature is the HMAC of any payload.
type requestSignatures struct {
	hash               func() hash.Hash
	signatures         [][]byte
	payloads           []signedPayload
	signedAt           string // the signed timestamp as sent, or "" if the sender signs none
	flexibleTimeFormat bool   // the timestamp may be in Unix milliseconds or RFC 3339, besides Unix seconds
}

// signedPayload is the input of the HMAC: head, body and tail in that order. The parts are kept separate to
// avoid copying the request body.
type signedPayload struct {
	head string
	body []byte
	tail string
}

func (p signedPayload) computeHMAC(h func() hash.Hash, key []byte) []byte {
	m := hmac.New(h, key)
	m.Write([]byte(p.head))
	m.Write(p.body)
	m.Write([]byte(p.tail))
	return m.Sum(nil)
}

// Scheme signs and verifies webhooks for one sender. It combines a [Preset] with its options and secrets, and
// is safe for concurrent use.
type Scheme struct {
	Preset
	keys [][]byte
}

// New returns the signature scheme for the named preset. Without secrets, the scheme rejects every request and
// adds no signatures. Any error is a [*SettingError].
func New(preset string, o Options, secrets []string) (*Scheme, error) {
	at := slices.IndexFunc(presets, func(p *Preset) bool { return p.Name == preset })
	if at < 0 {
		return nil, &SettingError{"preset", "must be one of " + joinPresetNames(func(*Preset) bool { return true })}
	}

	s := &Scheme{Preset: *presets[at]}
	if err := o.checkSupportedByPreset(preset); err != nil {
		return nil, err
	}
	if s.configure != nil {
		if err := s.configure(&s.Preset, o); err != nil {
			return nil, err
		}
	}

	if len(secrets) > 2 {
		return nil, &SettingError{"secrets", "must be at most two: the new one and the old one"}
	}
	for i, secret := range secrets {
		key, err := s.keyFromSecret(secret)
		if err != nil {
			return nil, &SettingError{"secrets/" + strconv.Itoa(i), err.Error()}
		}
		s.keys = append(s.keys, key)
	}
	return s, nil
}

// NewSigner returns a scheme for signing outgoing webhooks. Unlike [New], it rejects presets that [Scheme.Sign]
// does not support.
func NewSigner(preset string, secrets []string) (*Scheme, error) {
	signs := func(p *Preset) bool { return p.sign != nil }
	if !slices.ContainsFunc(presets, func(p *Preset) bool { return p.Name == preset && signs(p) }) {
		return nil, &SettingError{"preset", "must be one of " + joinPresetNames(signs)}
	}
	return New(preset, Options{}, secrets)
}

func joinPresetNames(include func(*Preset) bool) string {
	var all []string
	for _, p := range presets {
		if include(p) {
			all = append(all, p.Name)
		}
	}
	return strings.Join(all, ", ")
}

// checkSupportedByPreset returns an error if an option is set that the named preset would ignore.
func (o Options) checkSupportedByPreset(preset string) error {
	for _, m := range []struct{ member, value, presets string }{
		{"publicUrl", o.PublicURL, "twilio"},
		{"header", o.Header, "hmac or token"},
		{"prefix", o.Prefix, "hmac"},
		{"encoding", o.Encoding, "hmac"},
		{"hash", o.Hash, "hmac"},
		{"signed", o.Signed, "hmac"},
		{"timestampFrom", o.TimestampFrom, "hmac"},
		{"verifyToken", o.VerifyToken, "hmac"},
	} {
		if m.value != "" && !slices.Contains(strings.Split(m.presets, " or "), preset) {
			return &SettingError{m.member, "is only for the preset " + m.presets}
		}
	}
	return nil
}

func (p *Preset) keyFromSecret(secret string) ([]byte, error) {
	switch {
	case secret == "":
		return nil, errors.New("is empty")
	case p.decodeSecret != nil:
		return p.decodeSecret(secret)
	}
	return []byte(secret), nil
}

// Normalize returns the headers with each alias, such as Svix-Id, also present under the name that the preset
// uses. It does not modify h. The other methods expect normalized headers.
func (p *Preset) Normalize(h http.Header) http.Header {
	shared := true
	for alias, name := range p.headerAliases {
		if v := h[alias]; v != nil && h[name] == nil {
			if shared {
				h, shared = h.Clone(), false
			}
			h[name] = v
		}
	}
	return h
}

// Signed reports whether the preset's signature header is present. It does not verify the signature.
func (p *Preset) Signed(h http.Header) bool { return h.Values(p.Header) != nil }

// SenderOf returns the name of the preset whose signature header is present in h, or "" if there is none.
func SenderOf(h http.Header) string {
	for _, p := range presets {
		if p.Signed(p.Normalize(h)) {
			return p.Name
		}
	}
	return ""
}

// IsSignature reports whether a header carries the signature of this or any other sender.
func (p *Preset) IsSignature(name string) bool {
	return strings.EqualFold(name, p.Header) || strings.HasSuffix(strings.ToLower(name), "-signature") ||
		SenderOf(http.Header{http.CanonicalHeaderKey(name): {""}}) != ""
}

// KeptHeaders returns the names of all request headers that any preset stores with its records.
func KeptHeaders() (all []string) {
	for _, p := range presets {
		all = append(all, p.Kept...)
	}
	return all
}

// Greet returns the response to an unsigned handshake, with which a sender tests the webhook URL. It returns
// nil for any other request.
func (s *Scheme) Greet(r *Request) *Reply {
	if s.unsignedHandshake == nil || len(s.keys) == 0 || s.Signed(r.Header) {
		return nil
	}
	return s.unsignedHandshake(r, s.keys[0])
}

// Confirm returns the response to a signed handshake, such as Slack's url_verification, or nil if the request
// is an ordinary event. The request must have passed [Scheme.Verify].
func (s *Scheme) Confirm(r *Request) *Reply {
	if s.signedHandshake == nil {
		return nil
	}
	return s.signedHandshake(r)
}

// Verify checks that the request is signed with one of the secrets, and that its signed timestamp, if any, is
// within [Tolerance] of now. The error gives the reason without quoting the request or the secrets.
func (s *Scheme) Verify(r *Request, now time.Time) error {
	if !s.Signed(r.Header) {
		if other := SenderOf(r.Header); other != "" {
			return fmt.Errorf("the request is signed as for the preset %s, but the source has the preset %s",
				other, s.Name)
		}
		return fmt.Errorf("the request has no header %s", s.Header)
	}
	if s.sendsPlainSecret {
		return s.verifyPlainSecret(r)
	}

	p, err := s.parseSignatures(r)
	switch {
	case err != nil:
		return err
	case len(p.signatures) == 0:
		return fmt.Errorf("the header %s has no signature in the form of the preset %s", s.Header, s.Name)
	case !p.matchesAnyKey(s.keys):
		return errors.New("the signature fits none of the source's secrets")
	case p.signedAt == "":
		return nil
	}
	return p.checkTimestamp(now)
}

func (s *requestSignatures) matchesAnyKey(keys [][]byte) bool {
	for _, key := range keys {
		for _, t := range s.payloads {
			want := t.computeHMAC(s.hash, key)
			if slices.ContainsFunc(s.signatures, func(got []byte) bool { return hmac.Equal(got, want) }) {
				return true
			}
		}
	}
	return false
}

// Sign adds the signature headers for body to h, in the format of the preset's sender. The scheme must come
// from [NewSigner].
func (s *Scheme) Sign(h http.Header, id string, body []byte, now time.Time) {
	if len(s.keys) > 0 {
		s.sign(h, s.keys, id, strconv.FormatInt(now.Unix(), 10), body)
	}
}

// decodeSignatures decodes each header field that starts with prefix, and skips fields that are malformed.
func decodeSignatures(fields []string, prefix string, decode func(string) ([]byte, error)) (signatures [][]byte) {
	for _, field := range fields {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(field), prefix); ok {
			if b, err := decode(rest); err == nil && len(b) > 0 {
				signatures = append(signatures, b)
			}
		}
	}
	return signatures
}

// requireSingleHeader returns the value of a header, or an error if the header is missing, empty or repeated.
func requireSingleHeader(h http.Header, name string) (string, error) {
	if v := h.Values(name); len(v) == 1 && v[0] != "" {
		return v[0], nil
	}
	return "", fmt.Errorf("the request must have the header %s once", name)
}

// ValidHeaderName reports whether name is a valid HTTP header name (RFC 9110 section 5.1).
func ValidHeaderName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(c rune) bool {
		return c <= ' ' || c > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, c)
	})
}
