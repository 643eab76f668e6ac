// Package advice writes the command lines that messages tell the user to run.
package advice

import (
	"slices"
	"strings"
)

// Command returns a command line. flags may be empty, and must be quoted for a shell; the names of topics and consumers
// never need that. A name that begins with a hyphen would be taken for a flag, so the names then come last, after "--".
func Command(command, flags string, names ...string) string {
	if flags != "" {
		flags = " " + flags
	}
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		return "oncelog " + command + flags + " -- " + strings.Join(names, " ")
	}
	return "oncelog " + command + " " + strings.Join(names, " ") + flags
}
