package signature

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
)

// standard follows the specification Standard Webhooks, which grew out of Svix.
var standard = &Preset{
	Name:   "standard",
	Header: "Webhook-Signature",
	IDFrom: []string{"header:webhook-id"},
	headerAliases: map[string]string{
		"Svix-Id": "Webhook-Id", "Svix-Timestamp": "Webhook-Timestamp", "Svix-Signature": "Webhook-Signature",
		"Svix-Challenge": "Webhook-Challenge",
	},
	decodeSecret: decodeStandardSecret,
	parseSignatures: func(r *Request) (requestSignatures, error) {
		id, noID := requireSingleHeader(r.Header, "webhook-id")
		seconds, noTime := requireSingleHeader(r.Header, "webhook-timestamp")
		fields := strings.Fields(strings.Join(r.Header["Webhook-Signature"], " "))
		return requestSignatures{
			hash: sha256.New, signatures: decodeSignatures(fields, "v1,", base64.StdEncoding.DecodeString),
			payloads: []signedPayload{standardSignedPayload(id, seconds, r.Body)}, signedAt: seconds,
		}, cmp.Or(noID, noTime)
	},
	sign: func(h http.Header, keys [][]byte, id, seconds string, body []byte) {
		var signatures []string
		for _, key := range keys {
			signatures = append(signatures, computeStandardSignature(standardSignedPayload(id, seconds, body), key))
		}
		h.Set("Webhook-Id", id)
		h.Set("Webhook-Timestamp", seconds)
		h.Set("Webhook-Signature", strings.Join(signatures, " "))
	},
	unsignedHandshake: func(r *Request, key []byte) *Reply {
		challenge := r.Header.Get("Webhook-Challenge")
		if challenge == "" {
			return nil
		}
		// Anybody may send a challenge. With the secret itself as the key, the answer could be the
		// signature of a forged event.
		derived := signedPayload{head: "wev-v1"}.computeHMAC(sha256.New, key)
		return &Reply{
			Status: http.StatusNoContent,
			Header: http.Header{"Webhook-Challenge-Response": {computeStandardSignature(signedPayload{head: challenge}, derived)}},
		}
	},
}

// decodeStandardSecret decodes a secret. The reference libraries do not need its prefix, and Supabase shows a version before it.
func decodeStandardSecret(secret string) ([]byte, error) {
	const minKeyBytes = 24 // of the specification
	encoded, prefixed := strings.CutPrefix(strings.TrimPrefix(secret, "v1,"), "whsec_")
	key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
	password := !prefixed && len(encoded)%4 != 0 && len(key) < minKeyBytes // most words are base64 without its padding
	if err != nil || len(key) == 0 || password {
		return nil, errors.New("must be base64, usually after whsec_, for the preset standard; this makes one: echo whsec_$(openssl rand -base64 32)")
	}
	return key, nil
}

func standardSignedPayload(id, seconds string, body []byte) signedPayload {
	return signedPayload{head: id + "." + seconds + ".", body: body}
}

func computeStandardSignature(t signedPayload, key []byte) string {
	return "v1," + base64.StdEncoding.EncodeToString(t.computeHMAC(sha256.New, key))
}
