package signature

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"strings"
)

var stripe = &Preset{
	Name:   "stripe",
	Header: "Stripe-Signature",
	IDFrom: []string{"body:/id"},
	parseSignatures: func(r *Request) (requestSignatures, error) {
		fields := strings.Split(r.Header.Get("Stripe-Signature"), ",")
		for _, field := range fields {
			if seconds, ok := strings.CutPrefix(strings.TrimSpace(field), "t="); ok && seconds != "" {
				return requestSignatures{
					hash:       sha256.New,
					signatures: decodeSignatures(fields, "v1=", hex.DecodeString),
					payloads:   []signedPayload{stripeSignedPayload(seconds, r.Body)},
					signedAt:   seconds,
				}, nil
			}
		}
		return requestSignatures{}, errors.New("the header Stripe-Signature has no time")
	},
	sign: func(h http.Header, keys [][]byte, _, seconds string, body []byte) {
		fields := []string{"t=" + seconds}
		for _, key := range keys {
			mac := stripeSignedPayload(seconds, body).computeHMAC(sha256.New, key)
			fields = append(fields, "v1="+hex.EncodeToString(mac))
		}
		h.Set("Stripe-Signature", strings.Join(fields, ","))
	},
}

func stripeSignedPayload(seconds string, body []byte) signedPayload {
	return signedPayload{head: seconds + ".", body: body}
}
