package status

import (
	"slices"
	"strings"
)

// Command formats an oncelog command line for the status page to suggest. names are topic and consumer names,
// and flags may be empty. If a name starts with a hyphen, the names go last, after "--", so that they are not
// parsed as flags.
func Command(command, flags string, names ...string) string {
	words := slices.Concat(names, strings.Fields(flags))
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		words = slices.Concat(strings.Fields(flags), []string{"--"}, names)
	}
	return "oncelog " + command + " " + strings.Join(words, " ")
}
