package main

import (
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// rejectUnexpandedTildes returns an error if the path of a file or a directory begins with ~. No shell expands that in
// --data=~/store, a quoted variable or a config file, so the store would depend on the working directory. oncelog must
// not expand it either, because a server that already has its data in such a path would start with an empty store.
func rejectUnexpandedTildes(command *kong.Context) error {
	values := slices.Clone(command.Selected().Positional)
	for _, flag := range command.Flags() {
		values = append(values, flag.Value)
	}

	for _, value := range values {
		path := value.Target.String()
		if !isPathValue(value) || !strings.HasPrefix(path, "~") {
			continue
		}

		literal, err := filepath.Abs(path)
		if err != nil {
			return err
		}
		return fmt.Errorf("%s is %q, but nothing expands the ~ there; write the full path. "+
			"If you have used this path before, the files are at %s", value.ShortSummary(), path, literal)
	}
	return nil
}

// isPathValue reports whether the help shows a flag or an argument as a file or a directory.
func isPathValue(value *kong.Value) bool {
	shownAs := value.Name
	if value.Flag != nil {
		shownAs = strings.ToLower(value.Flag.PlaceHolder)
	}
	return value.Target.Kind() == reflect.String && (shownAs == "dir" || shownAs == "file")
}
