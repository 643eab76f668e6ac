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

// secretWords are the words in a header name that suggest a non-standard credential, as in X-Gitlab-Token and
// X-Api-Key.
var secretWords = []string{
	"apikey", "api-key", "access-key", "auth", "authentication", "authorization", "cookie", "credential", "credentials",
	"functions-key", "jwt", "oidc", "password", "sas-key", "secret", "subscription-key", "token", "accesstoken",
	"authtoken",
}

func looksLikeSecretHeader(lower string) bool {
	words := "-" + strings.ReplaceAll(lower, "_", "-") + "-"
	return slices.ContainsFunc(secretWords, func(word string) bool { return strings.Contains(words, "-"+word+"-") })
}

// CheckPattern validates a pattern that selects HTTP headers to store: either a header name, or a prefix
// followed by an asterisk.
func CheckPattern(pattern string) error {
	switch {
	case Credential(pattern):
		return errors.New(pattern + " holds credentials and is never kept")
	case strings.Contains(strings.TrimSuffix(pattern, "*"), "*"):
		return errors.New("may have * only at the end of a name, as in ce-*")
	}
	return nil
}

// Headers copies the HTTP headers that match patterns into record headers, each only once. An exact pattern
// such as "X-Event-Id" is also the stored name. Headers that match a wildcard such as "X-*" are sorted and
// lowercased, and are skipped if their name suggests a credential.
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
