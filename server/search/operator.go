package search

import "regexp"

var comparisonAtFirstEquals = regexp.MustCompile(`^[^=]*?([!<>]==?|===?)`)

// FindComparison returns the comparison operator, such as != or >=, at the first equals sign of a condition, or "".
// Conditions have only =. Taken literally, body:/total>=100 would look for a field named "total>", and match nothing.
func FindComparison(condition string) string {
	if m := comparisonAtFirstEquals.FindStringSubmatch(condition); m != nil {
		return m[1]
	}
	return ""
}
