package signature

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
)

// standard is the preset for the Standard Webhooks specification, and for Svix, from which the specification
// was derived.
var standard = &Preset{
	Name:   "standard",
	Header: "Webhook-Signature",
	IDFrom: []string{"header:webhook-id"},
	headerAliases: map[string]string{
		"Svix-Id":        "Webhook-Id",
		"Svix-Timestamp": "Webhook-Timestamp",
		"Svix-Signature": "Webhook-Signature",
		"Svix-Challenge": "Webhook-Challenge",
	},
	decodeSecret: decodeStandardWebhookSecret,
	parseSignatures: func(r *Request) (requestSignatures, error) {
		id, noID := requireSingleHeader(r.Header, "webhook-id")
		seconds, noTime := requireSingleHeader(r.Header, "webhook-timestamp")
		fields := strings.Fields(strings.Join(r.Header["Webhook-Signature"], " "))
		return requestSignatures{
			hash:       sha256.New,
			signatures: decodeSignatures(fields, "v1,", base64.StdEncoding.DecodeString),
			payloads:   []signedPayload{standardWebhookPayload(id, seconds, r.Body)},
			signedAt:   seconds,
		}, cmp.Or(noID, noTime)
	},
	sign: func(h http.Header, keys [][]byte, id, seconds string, body []byte) {
		var signatures []string
		for _, key := range keys {
			signatures = append(signatures, signStandardWebhook(standardWebhookPayload(id, seconds, body), key))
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

		// Sign the challenge with a derived key. Challenges are unauthenticated, so if the secret itself were
		// used, an attacker could submit a forged event as a challenge and get a valid signature for it.
		derived := signedPayload{head: "wev-v1"}.computeHMAC(sha256.New, key)
		return &Reply{
			Status: http.StatusNoContent,
			Header: http.Header{
				"Webhook-Challenge-Response": {signStandardWebhook(signedPayload{head: challenge}, derived)},
			},
		}
	},
}

// decodeStandardWebhookSecret decodes a base64 Standard Webhooks secret into the HMAC key. The "whsec_" prefix is
// optional, as in the reference libraries. A leading "v1,", which Supabase displays, is ignored.
func decodeStandardWebhookSecret(secret string) ([]byte, error) {
	const minKeyBytes = 24 // the minimum key length in the Standard Webhooks specification
	encoded, prefixed := strings.CutPrefix(strings.TrimPrefix(secret, "v1,"), "whsec_")
	key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))

	// Most plain passwords happen to be valid unpadded base64. Treat a short, unpadded value without the whsec_
	// prefix as a password that was entered by mistake.
	password := !prefixed && len(encoded)%4 != 0 && len(key) < minKeyBytes
	if err != nil || len(key) == 0 || password {
		return nil, errors.New("must be base64, usually after whsec_, for the preset standard; " +
			"this makes one: echo whsec_$(openssl rand -base64 32)")
	}
	return key, nil
}

func standardWebhookPayload(id, seconds string, body []byte) signedPayload {
	return signedPayload{head: id + "." + seconds + ".", body: body}
}

func signStandardWebhook(t signedPayload, key []byte) string {
	return "v1," + base64.StdEncoding.EncodeToString(t.computeHMAC(sha256.New, key))
}
