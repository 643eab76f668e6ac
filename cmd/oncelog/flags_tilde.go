package main

import (
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// literalTildeWarning explains a path that begins with ~. No shell expands that in --data=~/store, a quoted variable or
// a config file. Neither may oncelog, because a server that has used such a path would start with an empty store.
const literalTildeWarning = "a path begins with ~, which is taken literally, and not as a home directory"

// pathsWithLiteralTilde returns the full paths of a command's files and directories that were given with a leading ~.
func pathsWithLiteralTilde(command *kong.Context) (paths []string) {
	values := slices.Clone(command.Selected().Positional)
	for _, flag := range command.Flags() {
		values = append(values, flag.Value)
	}

	for _, value := range values {
		if !isPathValue(value) || !strings.HasPrefix(value.Target.String(), "~") {
			continue
		}
		if path, err := filepath.Abs(value.Target.String()); err == nil {
			paths = append(paths, path)
		}
	}
	return paths
}

// isPathValue reports whether the help shows a flag or an argument as a file or a directory.
func isPathValue(value *kong.Value) bool {
	shownAs := value.Name
	if value.Flag != nil {
		shownAs = strings.ToLower(value.Flag.PlaceHolder)
	}
	return value.Target.Kind() == reflect.String && (shownAs == "dir" || shownAs == "file")
}
