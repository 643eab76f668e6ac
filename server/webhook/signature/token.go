package signature

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"strings"
)

// token is for senders that sign nothing, and put the secret itself into a header.
var token = &Preset{
	Name:             "token",
	sendsPlainSecret: true,
	configure: func(p *Preset, o Options) error {
		if !ValidHeaderName(o.Header) || strings.EqualFold(o.Header, "Content-Type") { // that one is stored with each record
			return &SettingError{"header", "must be the name of the header with the secret, such as X-Gitlab-Token"}
		}
		p.Header = o.Header
		return nil
	},
}

// HasSecret reports whether the sender puts the secret itself into a header, so that nothing of it may be stored.
func (p *Preset) HasSecret(header string) bool {
	return p.sendsPlainSecret && strings.EqualFold(header, p.Header)
}

func (s *Scheme) verifyPlainSecret(r *Request) error {
	got, err := requireSingleHeader(r.Header, s.Header) // with several values, one request could make many guesses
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

// constantTimeEqual compares in constant time. It compares hashes, so that the time does not reveal the length either.
func constantTimeEqual(a, b []byte) bool {
	hashA, hashB := sha256.Sum256(a), sha256.Sum256(b)
	return subtle.ConstantTimeCompare(hashA[:], hashB[:]) == 1
}
