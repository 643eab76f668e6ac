package signature

import (
	"bytes"
	"cmp"
	"crypto/sha1" //nolint:gosec // Twilio signs with HMAC-SHA1
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

var twilio = &Preset{
	Name:   "twilio",
	Header: "X-Twilio-Signature",
	// The event ID falls back to the body hash. Twilio does not guarantee the idempotency header, and would not
	// retry a request that was rejected for lacking it.
	IDFrom:  []string{"header:I-Twilio-Idempotency-Token", "digest"},
	Receipt: &Reply{Status: http.StatusOK, Header: http.Header{"Content-Type": {"text/xml"}}, Body: "<Response/>"},
	configure: func(p *Preset, o Options) error {
		urls, ok := twilioURLVariants(o.PublicURL)
		if !ok {
			return &SettingError{
				Member: "publicUrl",
				Detail: "must be the URL that Twilio calls, without a query or a password, " +
					"such as https://log.example/hooks/sms",
			}
		}
		p.parseSignatures = func(r *Request) (requestSignatures, error) { return parseTwilioSignatures(r, urls) }
		return nil
	},
}

// twilioURLVariants returns the two forms of the webhook URL that Twilio may sign: without and with the port.
// For voice callbacks, Twilio omits even a non-default port.
func twilioURLVariants(public string) (urls []string, ok bool) {
	u, err := url.Parse(public)
	hasHost := err == nil && u.Hostname() != ""
	if !hasHost || u.User != nil || strings.ContainsAny(public, "?#") {
		return nil, false
	}

	port, ok := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	origin := "://" + u.Host
	host := strings.TrimSuffix(u.Host, ":"+u.Port())
	withPort := host + ":" + cmp.Or(u.Port(), port)
	return []string{
		strings.Replace(public, origin, "://"+host, 1),
		strings.Replace(public, origin, "://"+withPort, 1),
	}, ok
}

func parseTwilioSignatures(r *Request, urls []string) (requestSignatures, error) {
	p := requestSignatures{
		hash:       sha1.New,
		signatures: decodeSignatures(r.Header["X-Twilio-Signature"], "", base64.StdEncoding.DecodeString),
	}
	for setting := range strings.SplitSeq(r.Header.Get("X-Twilio-Webhooks-Signature-Settings"), ",") {
		if strings.TrimSpace(setting) == "algorithm=HMAC_SHA256" {
			p.hash = sha256.New
		}
	}

	fields, err := twilioSignedFormVariants(r)
	for _, u := range urls {
		if r.Query != "" {
			u += "?" + r.Query
		}
		for _, f := range fields {
			p.payloads = append(p.payloads, signedPayload{head: u, body: f})
		}
	}
	return p, err
}

// twilioSignedFormVariants returns the candidates for the bytes that follow the URL in Twilio's signed payload.
// For a form, these are the sorted field names and values. For any other body nothing follows the URL, and the
// body is instead checked against the signed bodySHA256 query parameter.
func twilioSignedFormVariants(r *Request) ([][]byte, error) {
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	query, _ := url.ParseQuery(r.Query)
	switch {
	case query.Has("bodySHA256"):
		// Check the body hash even if the request claims to be a form. An empty form adds nothing to the signed
		// URL, so an attacker could otherwise replace a signed body with an empty form.
		sum := sha256.Sum256(r.Body)
		if want, _ := hex.DecodeString(query.Get("bodySHA256")); !bytes.Equal(want, sum[:]) {
			return nil, errors.New("the body does not match the bodySHA256 of the query")
		}
		return [][]byte{nil}, nil
	case media != "application/x-www-form-urlencoded" && len(r.Body) > 0:
		return nil, errors.New("the body is no form, and the query has no bodySHA256")
	}

	form, err := url.ParseQuery(string(r.Body))
	// Reject a malformed form. ParseQuery skips the invalid fields, so they would be stored without being
	// covered by the signature.
	if err != nil {
		return nil, errors.New("the body is not a valid form")
	}

	// If a form repeats a field with the same value, Twilio's libraries sign that value only once. Accept
	// signatures both with and without the duplicates.
	all := concatSortedFormFields(form, func(v []string) []string { return v })
	distinct := concatSortedFormFields(form, slices.Compact)
	return slices.CompactFunc([][]byte{all, distinct}, bytes.Equal), nil
}

func concatSortedFormFields(form url.Values, choose func(sorted []string) []string) (joined []byte) {
	for _, name := range slices.Sorted(maps.Keys(form)) {
		for _, v := range choose(slices.Sorted(slices.Values(form[name]))) {
			joined = append(append(joined, name...), v...)
		}
	}
	return joined
}
