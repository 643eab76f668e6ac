package place

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/store/batch"
)

// Credential reports whether HTTP itself uses a header for credentials. Such a header is never stored.
func Credential(name string) bool {
	return slices.Contains([]string{"Authorization", "Proxy-Authorization", "Cookie"}, http.CanonicalHeaderKey(name))
}

// secretWords mark the headers in which senders and proxies put credentials of their own, such as
// X-Gitlab-Token and X-Api-Key.
var secretWords = []string{
	"apikey", "api-key", "access-key", "auth", "authentication", "authorization", "cookie", "credential", "credentials",
	"functions-key", "jwt", "oidc", "password", "sas-key", "secret", "subscription-key", "token", "accesstoken", "authtoken",
}

func looksLikeSecretHeader(lower string) bool {
	words := "-" + strings.ReplaceAll(lower, "_", "-") + "-"
	return slices.ContainsFunc(secretWords, func(word string) bool { return strings.Contains(words, "-"+word+"-") })
}

// CheckPattern checks the name of a header to store, or a prefix that ends in an asterisk.
func CheckPattern(pattern string) error {
	switch {
	case Credential(pattern):
		return errors.New(pattern + " holds credentials and is never kept")
	case strings.Contains(strings.TrimSuffix(pattern, "*"), "*"):
		return errors.New("may have * only at the end of a name, as in ce-*")
	}
	return nil
}

// Headers returns the headers that match the patterns, each once. A header that is named keeps the spelling of
// its pattern. Those that a prefix finds are sorted and in lower case, and leave out names that suggest credentials.
func Headers(patterns []string, h http.Header) (kept []batch.Header) {
	if len(patterns) == 0 {
		return nil
	}
	left := slices.Sorted(maps.Keys(h))
	for _, pattern := range patterns {
		prefix, wild := strings.CutSuffix(pattern, "*")
		left = slices.DeleteFunc(left, func(field string) bool {
			if len(field) < len(prefix) || !strings.EqualFold(field[:len(prefix)], prefix) || Credential(field) {
				return false
			}
			name := pattern
			if wild {
				name = strings.ToLower(field)
			}
			if len(name) != len(field) || wild && looksLikeSecretHeader(name) {
				return false
			}
			for _, v := range h[field] {
				kept = append(kept, batch.Header{Name: name, Value: strings.ToValidUTF8(v, "\ufffd")})
			}
			return true
		})
	}
	return kept
}
