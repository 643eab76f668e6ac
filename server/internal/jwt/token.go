package jwt

import (
	"encoding/base64"
	"encoding/json/v2"
	"regexp"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Leeway extends a token's validity at both ends, because the clocks of the issuer and the server may differ.
const Leeway = time.Minute

// algorithmEd25519 is the newer name of EdDSA, which go-jose does not know.
const algorithmEd25519 = "Ed25519"

// signatureAlgorithms are all asymmetric. With HMAC, anybody could sign a token by using the public key as the secret.
var signatureAlgorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
	jose.EdDSA, algorithmEd25519,
}

// accessTokenType matches the header "typ" of a JWT that may serve as a credential. Providers sign other things with
// the same keys, such as the notice that a user has logged out.
var accessTokenType = regexp.MustCompile(`(?i)^(application/)?(jwt|jose|at\+jwt)?$`)

// An InvalidError says why a token is refused. A new token from the same source would be refused too.
type InvalidError string

func (e InvalidError) Error() string { return string(e) }

// HasTokenForm reports whether text looks like a JWT: three parts, of which the first is a JSON object in base64.
func HasTokenForm(text string) bool {
	return strings.HasPrefix(text, "e") && strings.Count(text, ".") == 2
}

// A token is a parsed JWT whose signature has not been checked.
type token struct {
	signed *jose.JSONWebSignature
	claims claims
	end    time.Time // when it stops being accepted, including the leeway
}

// parseToken checks everything that depends neither on a grant nor on a key. It accepts an expired token.
func parseToken(text string, now time.Time) (*token, error) {
	signed, err := jose.ParseSignedCompact(text, signatureAlgorithms)
	if err != nil || !isCanonical(text) {
		return nil, InvalidError("this is not a JWT that is signed with RSA, ECDSA or Ed25519")
	}
	if !isAccessToken(&signed.Signatures[0].Header) {
		return nil, InvalidError("the token's header typ says that it is not an access token")
	}

	// This decoder refuses repeated names and invalid Unicode. A lenient one replaces invalid characters, which would
	// give two subjects the same name.
	var c claims
	if json.Unmarshal(signed.UnsafePayloadWithoutVerification(), &c) != nil {
		return nil, InvalidError("the token's payload is not a valid JSON object")
	}

	expiry, ok := c.time("exp")
	if !ok {
		return nil, InvalidError("the token needs the claim exp, in seconds since 1970")
	}
	if err := checkNotBefore(c, now); err != nil {
		return nil, err
	}
	return &token{signed: signed, claims: c, end: expiry.Add(Leeway)}, nil
}

// isCanonical reports whether each part of a token is written in the one way that an encoder writes it. A decoder also
// accepts line breaks and unused bits, so one valid token could be sent in any number of spellings. Each of those would
// have its signature checked, and would displace another token from the cache.
func isCanonical(text string) bool {
	for part := range strings.SplitSeq(text, ".") {
		decoded, err := base64.RawURLEncoding.DecodeString(part)
		if err != nil || base64.RawURLEncoding.EncodeToString(decoded) != part {
			return false
		}
	}
	return true
}

func isAccessToken(header *jose.Header) bool {
	value := header.ExtraHeaders[jose.HeaderType]
	kind, isText := value.(string)
	return value == nil || isText && accessTokenType.MatchString(kind)
}

func checkNotBefore(c claims, now time.Time) error {
	if c.isAbsent("nbf") {
		return nil
	}

	start, ok := c.time("nbf")
	if !ok {
		return InvalidError("the token's claim nbf is not in seconds since 1970")
	}
	if now.Before(start.Add(-Leeway)) {
		return InvalidError("the token is not valid yet; check its claim nbf, and the clocks of its issuer and the server")
	}
	return nil
}
