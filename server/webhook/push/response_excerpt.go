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
	// maxExcerptBytes is how much is kept of the answer to a failed attempt.
	maxExcerptBytes = 200
	// minSecretLength is the length from which a piece of a secret is hidden. Shorter ones are words such as Bearer.
	minSecretLength = 8
	redactionMark   = "…"
)

// secretsToRedact returns the texts that must not be shown if the target quotes a request, as error pages often do.
// They are sorted by falling length.
func (t *Target) secretsToRedact(signed http.Header) (pieces []string) {
	u := t.url
	password, _ := u.User.Password()
	query, _ := url.QueryUnescape(u.RawQuery)
	// The target may quote the URL as it was sent, or decoded.
	texts := []string{u.User.String(), u.User.Username(), password, u.EscapedPath(), u.Path, u.RawQuery, query, u.Fragment}
	texts = append(texts, t.secrets...)
	for _, values := range t.headers {
		texts = append(texts, values...)
	}
	for name, values := range signed {
		if t.scheme.IsSignature(name) {
			texts = append(texts, values...)
		}
	}
	for _, text := range texts {
		for piece := range strings.FieldsFuncSeq(text, func(c rune) bool { return strings.ContainsRune("/?&=:,@ \t", c) }) {
			if len(piece) >= minSecretLength {
				pieces = append(pieces, piece)
			}
		}
	}
	slices.SortFunc(pieces, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a, b)) })
	return slices.Compact(pieces)
}

// redactedExcerpt returns the beginning of an answer's body as one line of valid UTF-8, without the secrets. whole says
// that the body was read to its end.
func redactedExcerpt(body string, whole bool, secrets []string) string {
	for _, secret := range secrets {
		body = strings.ReplaceAll(body, secret, redactionMark)
	}
	if !whole {
		body = trimPartialSecret(body, secrets)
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

// trimPartialSecret hides the beginning of a secret at the end of a body that has broken off.
func trimPartialSecret(body string, secrets []string) string {
	for _, secret := range secrets {
		for n := min(len(secret), len(body)); n >= minSecretLength; n-- {
			if rest, found := strings.CutSuffix(body, secret[:n]); found {
				return rest + redactionMark
			}
		}
	}
	return body
}
