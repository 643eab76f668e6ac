package place

import (
	"net/http"
	"strings"
)

// Preference returns the value of a preference in the Prefer header (RFC 7240), and whether the request has it. If a
// preference is repeated, only the first counts. A value must not contain a comma or a semicolon, even in quotes.
func Preference(h http.Header, name string) (value string, ok bool) {
	for _, field := range h["Prefer"] {
		for preference := range strings.SplitSeq(field, ",") {
			preference, _, _ = strings.Cut(preference, ";")
			givenName, givenValue, _ := strings.Cut(preference, "=")
			if strings.EqualFold(strings.TrimSpace(givenName), name) {
				return strings.Trim(givenValue, " \t\""), true
			}
		}
	}
	return "", false
}
