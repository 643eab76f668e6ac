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
	read: func(r *Request) (proof, error) {
		fields := strings.Split(r.Header.Get("Stripe-Signature"), ",")
		for _, field := range fields {
			if seconds, ok := strings.CutPrefix(strings.TrimSpace(field), "t="); ok && seconds != "" {
				return proof{
					hash: sha256.New, signatures: decoded(fields, "v1=", hex.DecodeString),
					texts: []text{stripeText(seconds, r.Body)}, signedAt: seconds,
				}, nil
			}
		}
		return proof{}, errors.New("the header Stripe-Signature has no time")
	},
	sign: func(h http.Header, keys [][]byte, _, seconds string, body []byte) {
		fields := []string{"t=" + seconds}
		for _, key := range keys {
			fields = append(fields, "v1="+hex.EncodeToString(stripeText(seconds, body).mac(sha256.New, key)))
		}
		h.Set("Stripe-Signature", strings.Join(fields, ","))
	},
}

func stripeText(seconds string, body []byte) text { return text{head: seconds + ".", body: body} }
