package signature

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"hash"
	"net/http"
)

// This file defines the presets for webhook senders whose signature covers only the request body, with no
// timestamp.

var github = newBodyHMACPreset(Preset{
	Name:     "github",
	Header:   "X-Hub-Signature-256",
	IDFrom:   []string{"header:X-GitHub-Delivery"},
	IDHeader: "X-GitHub-Delivery",
	Kept:     []string{"x-github-delivery", "x-github-event"},
}, "sha256=", hexEncoding, sha256.New)

var shopify = newBodyHMACPreset(Preset{
	Name:     "shopify",
	Header:   "X-Shopify-Hmac-Sha256",
	IDFrom:   []string{"header:X-Shopify-Webhook-Id"},
	IDHeader: "X-Shopify-Webhook-Id",
	Kept: []string{
		"x-shopify-webhook-id", "x-shopify-topic", "x-shopify-shop-domain", "x-shopify-api-version",
		"x-shopify-event-id", "x-shopify-triggered-at",
		// Shopify's Events deliveries use these headers, which have no x- prefix. They are stored under their
		// original names, because downstream handlers look for those names.
		"shopify-event-id", "shopify-triggered-at", "shopify-action", "shopify-handle", "shopify-resource-id",
	},
	headerAliases: map[string]string{
		"Shopify-Hmac-Sha256": "X-Shopify-Hmac-Sha256",
		"Shopify-Webhook-Id":  "X-Shopify-Webhook-Id",
		"Shopify-Topic":       "X-Shopify-Topic",
		"Shopify-Shop-Domain": "X-Shopify-Shop-Domain",
		"Shopify-Api-Version": "X-Shopify-Api-Version",
	},
}, "", base64Encoding, sha256.New)

type signatureEncoding struct {
	encode func([]byte) string
	decode func(string) ([]byte, error)
}

var (
	hexEncoding    = signatureEncoding{hex.EncodeToString, hex.DecodeString}
	base64Encoding = signatureEncoding{base64.StdEncoding.EncodeToString, base64.StdEncoding.DecodeString}
)

// newBodyHMACPreset adds signing and verification to p, for a sender whose signature header holds prefix
// followed by the encoded HMAC of the request body.
func newBodyHMACPreset(p Preset, prefix string, enc signatureEncoding, h func() hash.Hash) *Preset {
	p.parseSignatures = func(r *Request) (requestSignatures, error) {
		return requestSignatures{
			hash:       h,
			signatures: decodeSignatures(r.Header.Values(p.Header), prefix, enc.decode),
			payloads:   []signedPayload{{body: r.Body}},
		}, nil
	}
	p.sign = func(header http.Header, keys [][]byte, _, _ string, body []byte) {
		header.Set(p.Header, prefix+enc.encode(signedPayload{body: body}.computeHMAC(h, keys[0])))
	}
	return &p
}
