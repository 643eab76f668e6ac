package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"slices"
)

// deriveSigningKey derives the key of Sign from the key that seals, so that no key serves two algorithms.
func deriveSigningKey(sealingKey []byte) []byte {
	return hmacSHA256(sealingKey, []byte("oncelog signing key"))
}

func hmacSHA256(key, message []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(message)
	return h.Sum(nil)
}

// Sign returns a signature of a message, which every server with this key accepts. Tickets are signed this way. Like
// sealing, it creates the key's file if there is none yet.
func (k *Key) Sign(message []byte) ([]byte, error) {
	if err := k.ensureKeyFile(); err != nil {
		return nil, err
	}
	return hmacSHA256(k.derived.signingKeys[0], message), nil
}

// Verify reports whether a signature of a message comes from [Key.Sign] with this key, however its file was saved.
func (k *Key) Verify(message, signature []byte) bool {
	if k == nil {
		return false
	}
	k.mu.Lock()
	var keys [][]byte
	if k.derived != nil {
		keys = k.derived.signingKeys
	}
	k.mu.Unlock()
	return slices.ContainsFunc(keys, func(key []byte) bool { return hmac.Equal(signature, hmacSHA256(key, message)) })
}
