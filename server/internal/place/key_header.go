package place

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// standardKeyHeader is the name that the IETF's draft gives to the header with an idempotency key.
const standardKeyHeader = "Idempotency-Key"

// KeyHeaders returns the sorted names of the headers that hold a request's idempotency key. That is Idempotency-Key
// alone if the request has it, and otherwise each header with another spelling of that name. The result must not be
// modified.
func KeyHeaders(h http.Header) (names []string) {
	if len(h[standardKeyHeader]) > 0 {
		return onlyStandardKeyHeader
	}

	for name := range h {
		if isSpellingOfKeyHeader(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

var onlyStandardKeyHeader = []string{standardKeyHeader}

// isSpellingOfKeyHeader reports whether a name is one that other APIs and their SDKs use for Idempotency-Key, such as
// X-Idempotency-Key, idempotency_key or Idempotence-Token. It compares the stem first, so that other headers never
// reach the regular expression.
func isSpellingOfKeyHeader(name string) bool {
	const stem = "idempoten"
	rest := strings.TrimLeft(name, "X-_")
	hasStem := len(rest) > len(stem) && strings.EqualFold(rest[:len(stem)], stem)
	return hasStem && keyHeaderEnding.MatchString(rest[len(stem):])
}

var keyHeaderEnding = regexp.MustCompile(`(?i)^(cy|ce|t)[-_.]?(key|token|id)$`)
