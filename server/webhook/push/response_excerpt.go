package push

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"
)

const (
	// maxExcerptBytes is how much of an error response's body is kept for display.
	maxExcerptBytes = 200
	// minSecretLength is the length of the shortest secret fragment that is redacted. Shorter fragments tend to
	// be ordinary words, such as Bearer.
	minSecretLength = 8
	redactionMark   = "…"
)

// secretsToRedact returns the fragments of the URL, secrets, custom headers and signatures that must be removed
// from a response body, longest first. Error pages often echo the request.
func (t *Target) secretsToRedact(signed http.Header) (pieces []string) {
	u := t.url
	password, _ := u.User.Password()
	query, _ := url.QueryUnescape(u.RawQuery)
	// The response may echo the URL in either encoded or decoded form, so both are redacted.
	texts := []string{
		u.User.String(), u.User.Username(), password, u.EscapedPath(), u.Path, u.RawQuery, query, u.Fragment,
	}
	texts = append(texts, t.secrets...)
	for _, values := range t.headers {
		texts = append(texts, values...)
	}
	for name, values := range signed {
		if t.scheme.IsSignature(name) {
			texts = append(texts, values...)
		}
	}

	isSeparator := func(c rune) bool { return strings.ContainsRune("/?&=:,@ \t", c) }
	for _, text := range texts {
		for piece := range strings.FieldsFuncSeq(text, isSeparator) {
			if len(piece) >= minSecretLength {
				pieces = append(pieces, piece)
			}
		}
	}

	slices.SortFunc(pieces, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a, b)) })
	return slices.Compact(pieces)
}

// redactedExcerpt returns the start of a response body as one line of valid UTF-8, with the secrets redacted.
// whole is true if the body was read to its end.
func redactedExcerpt(body string, whole bool, secrets []string) string {
	for _, secret := range secrets {
		body = strings.ReplaceAll(body, secret, redactionMark)
	}
	if !whole {
		body = redactTruncatedSecret(body, secrets)
	}

	var out strings.Builder
	for _, c := range body {
		if unicode.IsControl(c) {
			c = ' '
		}
		if out.Len()+len(string(c)) > maxExcerptBytes {
			break
		}
		out.WriteRune(c)
	}
	return out.String()
}

// redactTruncatedSecret redacts a secret that is cut off at the end of a truncated response body.
func redactTruncatedSecret(body string, secrets []string) string {
	for _, secret := range secrets {
		for n := min(len(secret), len(body)); n >= minSecretLength; n-- {
			if rest, found := strings.CutSuffix(body, secret[:n]); found {
				return rest + redactionMark
			}
		}
	}
	return body
}
