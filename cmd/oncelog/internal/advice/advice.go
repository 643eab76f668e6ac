// Package advice formats the oncelog command lines that error messages and hints suggest to the user.
package advice

import (
	"slices"
	"strings"
)

// Command formats an oncelog command line from a subcommand, its flags, and topic or consumer names. flags may
// be empty and must already be shell-quoted; the names never need quoting. If a name begins with a hyphen, all
// names are placed last, after "--", so that the name is not parsed as a flag.
func Command(command, flags string, names ...string) string {
	if flags = strings.TrimSpace(flags); flags != "" {
		flags = " " + flags
	}
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		return "oncelog " + command + flags + " -- " + strings.Join(names, " ")
	}
	return "oncelog " + command + " " + strings.Join(names, " ") + flags
}
