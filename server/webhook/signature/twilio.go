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
	Name:    "twilio",
	Header:  "X-Twilio-Signature",
	IDFrom:  []string{"header:I-Twilio-Idempotency-Token", "digest"}, // Twilio does not promise the header, and does not retry a refusal
	Receipt: &Reply{Status: http.StatusOK, Header: http.Header{"Content-Type": {"text/xml"}}, Body: "<Response/>"},
	configure: func(p *Preset, o Options) error {
		urls, ok := twilioURLVariants(o.PublicURL)
		if !ok {
			return &SettingError{"publicUrl", "must be the URL that Twilio calls, without a query or a password, such as https://log.example/hooks/sms"}
		}
		p.parseSignatures = func(r *Request) (requestSignatures, error) { return parseTwilioSignatures(r, urls) }
		return nil
	},
}

// twilioURLVariants returns the spellings of a URL that Twilio may sign: with and without the port. For voice callbacks it
// leaves out even one that is not the default.
func twilioURLVariants(public string) (urls []string, ok bool) {
	u, err := url.Parse(public)
	if err != nil || u.Hostname() == "" || u.User != nil || strings.ContainsAny(public, "?#") {
		return nil, false
	}
	port, ok := map[string]string{"http": "80", "https": "443"}[u.Scheme]
	origin, host := "://"+u.Host, strings.TrimSuffix(u.Host, ":"+u.Port())
	withPort := host + ":" + cmp.Or(u.Port(), port)
	return []string{strings.Replace(public, origin, "://"+host, 1), strings.Replace(public, origin, "://"+withPort, 1)}, ok
}

func parseTwilioSignatures(r *Request, urls []string) (requestSignatures, error) {
	p := requestSignatures{hash: sha1.New, signatures: decodeSignatures(r.Header["X-Twilio-Signature"], "", base64.StdEncoding.DecodeString)}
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

// twilioSignedFormVariants returns what may follow the URL in the signed text. For a form, that is its sorted names and
// values. Any other body is signed through its hash in the query.
func twilioSignedFormVariants(r *Request) ([][]byte, error) {
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	query, _ := url.ParseQuery(r.Query)
	switch {
	case query.Has("bodySHA256"): // even for a form, because an empty one has the signature of any other body
		sum := sha256.Sum256(r.Body)
		if want, _ := hex.DecodeString(query.Get("bodySHA256")); !bytes.Equal(want, sum[:]) {
			return nil, errors.New("the body does not match the bodySHA256 of the query")
		}
		return [][]byte{nil}, nil
	case media != "application/x-www-form-urlencoded" && len(r.Body) > 0:
		return nil, errors.New("the body is no form, and the query has no bodySHA256")
	}
	form, err := url.ParseQuery(string(r.Body))
	if err != nil { // the fields that were skipped would be stored without a signature
		return nil, errors.New("the body is not a valid form")
	}
	// Twilio's libraries sign a value that a name has twice only once.
	all, distinct := concatSortedFormFields(form, func(v []string) []string { return v }), concatSortedFormFields(form, slices.Compact)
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
