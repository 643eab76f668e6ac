// Package signature signs and verifies webhooks in the ways of well-known senders. It works on headers
// and bytes only.
//
// A sender is a [Preset]. To add one, describe it in a file of its own, or in a few lines of body.go if it
// signs only the body, and list it in presets. Many need none: the options of hmac.go and token.go describe them.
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

// Preset is the way in which one sender signs its requests and names its events.
type Preset struct {
	Name string
	// Header has the signature.
	Header string
	// IDFrom lists the places of the event id, such as "body:/id". The first one that a request has counts.
	IDFrom []string
	// IDHeader is a header with the event id that is not signed, so that a push can fill it in.
	IDHeader string
	// Kept are the headers that are stored with a record, in lower case.
	Kept []string
	// Receipt is what the sender wants to hear about a stored event. Nil: any success will do.
	Receipt *Reply

	// headerAliases maps other names of headers to the usual ones.
	headerAliases map[string]string
	// decodeSecret turns a secret into the key of the HMAC. Nil: the secret's text is the key.
	decodeSecret func(secret string) ([]byte, error)
	// configure adapts a copy of the preset to the options that it takes.
	configure func(p *Preset, o Options) error
	// parseSignatures finds what a request says about itself. The signature header is there.
	parseSignatures func(r *Request) (requestSignatures, error)
	// sign adds the signature to the headers. Nil: a push cannot use the preset.
	sign func(h http.Header, keys [][]byte, id, seconds string, body []byte)
	// unsignedHandshake answers an unsigned handshake, and confirm a signed one. They return nil for other requests.
	unsignedHandshake func(r *Request, key []byte) *Reply
	signedHandshake   func(r *Request) *Reply
	// verifyToken is what [Scheme.Subscribe] expects; "": the sender has no such handshake.
	verifyToken string
	// sendsPlainSecret means that the header has the secret itself. Then there is no read.
	sendsPlainSecret bool
}

// Options are the settings that only some presets take.
type Options struct {
	PublicURL                          string // twilio
	Header                             string // hmac and token
	Prefix, Encoding, Hash             string // hmac
	Signed, TimestampFrom, VerifyToken string // hmac
}

// SettingError says which setting is wrong.
type SettingError struct {
	Member string // as in the HTTP API, such as "secrets/0"
	Detail string // never contains a secret
}

func (e *SettingError) Error() string { return e.Member + " " + e.Detail }

// Request is an incoming webhook.
type Request struct {
	Header http.Header
	Query  string // as it was sent, without the question mark
	Body   []byte
}

// Reply is an answer in the form that a sender expects.
type Reply struct {
	Status int
	Header http.Header
	Body   string
}

// requestSignatures is what a request offers: one of the signatures should be the HMAC of one of the texts.
type requestSignatures struct {
	hash               func() hash.Hash
	signatures         [][]byte
	payloads           []signedPayload
	signedAt           string // the signed time, if the sender signs one
	flexibleTimeFormat bool   // signedAt may also be in milliseconds or as in RFC 3339
}

// signedPayload is what is signed. It has parts so that the body is not copied.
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

// Scheme is a preset with its options and secrets. It is safe for concurrent use.
type Scheme struct {
	Preset
	keys [][]byte
}

// New returns the scheme of a sender. Without secrets, it verifies nothing and signs nothing. The error is
// a [*SettingError].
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

// NewSigner is like [New], for the presets that [Scheme.Sign] supports.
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

// checkSupportedByPreset refuses options that a preset would ignore.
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

// Normalize returns the headers with the usual names added for those that have another one. It does not
// change h. The other methods expect its result.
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

// Signed reports whether a request has the preset's signature header, right or wrong.
func (p *Preset) Signed(h http.Header) bool { return h.Values(p.Header) != nil }

// SenderOf returns the name of the preset whose signature header a request has; "" if there is none.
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

// KeptHeaders returns the headers that any of the presets stores.
func KeptHeaders() (all []string) {
	for _, p := range presets {
		all = append(all, p.Kept...)
	}
	return all
}

// Greet returns the answer to a handshake that has no signature, or nil for any other request.
func (s *Scheme) Greet(r *Request) *Reply {
	if s.unsignedHandshake == nil || len(s.keys) == 0 || s.Signed(r.Header) {
		return nil
	}
	return s.unsignedHandshake(r, s.keys[0])
}

// Confirm returns the answer to a verified request that is a handshake, or nil if it is an event.
func (s *Scheme) Confirm(r *Request) *Reply {
	if s.signedHandshake == nil {
		return nil
	}
	return s.signedHandshake(r)
}

// Verify fails unless the request is signed with one of the secrets, at a time close to now. The error
// gives the reason, and contains nothing of the request or the secrets.
func (s *Scheme) Verify(r *Request, now time.Time) error {
	if !s.Signed(r.Header) {
		if other := SenderOf(r.Header); other != "" {
			return fmt.Errorf("the request is signed as for the preset %s, but the source has the preset %s", other, s.Name)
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

// Sign adds the headers with which the sender would sign a body. The scheme must come from [NewSigner].
func (s *Scheme) Sign(h http.Header, id string, body []byte, now time.Time) {
	if len(s.keys) > 0 {
		s.sign(h, s.keys, id, strconv.FormatInt(now.Unix(), 10), body)
	}
}

// decodeSignatures returns the signatures among the fields: those that begin with the prefix and can be decoded.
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

// requireSingleHeader returns a header that is part of the signed text.
func requireSingleHeader(h http.Header, name string) (string, error) {
	if v := h.Values(name); len(v) == 1 && v[0] != "" {
		return v[0], nil
	}
	return "", fmt.Errorf("the request must have the header %s once", name)
}

// ValidHeaderName reports whether HTTP allows a name for a header (RFC 9110 section 5.1).
func ValidHeaderName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(c rune) bool {
		return c <= ' ' || c > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, c)
	})
}
