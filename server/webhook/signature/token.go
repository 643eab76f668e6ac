package signature

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"strings"
)

// token is the preset for senders that do not sign requests, and instead send the shared secret itself in a
// header.
var token = &Preset{
	Name:             "token",
	sendsPlainSecret: true,
	configure: func(p *Preset, o Options) error {
		// Content-Type cannot carry the secret, because that header is stored with each record.
		if !ValidHeaderName(o.Header) || strings.EqualFold(o.Header, "Content-Type") {
			return &SettingError{"header", "must be the name of the header with the secret, such as X-Gitlab-Token"}
		}
		p.Header = o.Header
		return nil
	},
}

// HasSecret reports whether the named header carries the shared secret in plain text. The value of such a
// header must never be stored.
func (p *Preset) HasSecret(header string) bool {
	return p.sendsPlainSecret && strings.EqualFold(header, p.Header)
}

func (s *Scheme) verifyPlainSecret(r *Request) error {
	// A repeated header would let one request try many guesses at the secret.
	got, err := requireSingleHeader(r.Header, s.Header)
	if err != nil {
		return err
	}

	for _, key := range s.keys {
		if constantTimeEqual([]byte(got), key) {
			return nil
		}
	}
	return fmt.Errorf("the header %s has none of the source's secrets", s.Header)
}

// constantTimeEqual compares two secrets in constant time. It compares their hashes, so that the timing does
// not reveal their lengths either.
func constantTimeEqual(a, b []byte) bool {
	hashA, hashB := sha256.Sum256(a), sha256.Sum256(b)
	return subtle.ConstantTimeCompare(hashA[:], hashB[:]) == 1
}
