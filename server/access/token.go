package access

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"strings"
)

// A token consists of tokenPrefix, an ID, a secret and a checksum; the last three use the
// base32 alphabet (RFC 4648): oncelog_[A-Z2-7]{43}. With the prefix and the checksum, secret
// scanners can recognise leaked tokens offline. The ID is not secret: lists and logs show it.
const (
	tokenPrefix = "oncelog_"
	idLength    = 10
	// secretLength is the number of base32 characters in a token's secret, which gives 130 random bits.
	secretLength   = 26
	checksumLength = 7
	tokenLength    = len(tokenPrefix) + idLength + secretLength + checksumLength
)

// Hash is the hex-encoded SHA-256 of a token. Only the hash is stored. A token's 130 random bits cannot be
// guessed, so a slow password hash would add no security and would only slow down every request.
type Hash string

func hashToken(token string) Hash {
	sum := sha256.Sum256([]byte(token))
	return Hash(hex.EncodeToString(sum[:]))
}

func newToken() (token, id string) {
	id = rand.Text()[:idLength]
	body := tokenPrefix + id + rand.Text()[:secretLength]
	return body + tokenChecksum(body), id
}

func tokenChecksum(body string) string {
	var sum [4]byte
	binary.BigEndian.PutUint32(sum[:], crc32.ChecksumIEEE([]byte(body)))
	return base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(sum[:])
}

// TokenID extracts the grant ID, which is not secret, from a token. It returns false if the token's length, prefix
// or checksum is wrong. It does not check that the token is valid.
func TokenID(token string) (string, bool) {
	if len(token) != tokenLength || !strings.HasPrefix(token, tokenPrefix) {
		return "", false
	}
	body, sum := token[:tokenLength-checksumLength], token[tokenLength-checksumLength:]
	return body[len(tokenPrefix):][:idLength], tokenChecksum(body) == sum
}

// matches reports whether h is the hash of token. It compares in constant time.
func (h Hash) matches(token string) bool {
	return subtle.ConstantTimeCompare([]byte(h), []byte(hashToken(token))) == 1
}
