package status

import (
	"slices"
	"strings"
)

// Command returns a command line for a finding's advice. flags may be empty, and names are those of topics and consumers.
// A name that begins with a hyphen would be taken for a flag, so the names then come last, after "--".
func Command(command, flags string, names ...string) string {
	words := slices.Concat(names, strings.Fields(flags))
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		words = slices.Concat(strings.Fields(flags), []string{"--"}, names)
	}
	return "oncelog " + command + " " + strings.Join(words, " ")
}
