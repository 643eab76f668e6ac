package cli

import "regexp"

// urlPasswordPattern matches a URL from the end of its scheme to its last @. The group is the part before the password.
// The bracket keeps the colons of an IPv6 address from starting one.
var urlPasswordPattern = regexp.MustCompile(`(://[^\s:\[]*:)\S*@`)

// HidePasswords replaces the password of each URL in a message with xxxxx.
//
// It does not parse the URLs, because a parser overlooks a password with a slash: it takes http://anna:12/ab@host for
// the host anna with a port and a path. A URL that really has a port and an @ in its path is therefore changed too.
func HidePasswords(text string) string {
	return urlPasswordPattern.ReplaceAllString(text, "${1}xxxxx@")
}
