package main

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/alecthomas/kong"
)

// rejectMissingFlagValues returns an error if a flag that needs a value is the last word, or is followed by another
// flag of the command. That is what remains of "--name $NAME" if the variable is not set.
//
// The parser accepts values that begin with a hyphen, as in --from -5. It would therefore take the next flag for the
// value, so that "--name $NAME --topic-prefix=shop." created a token for all topics. At the end of the line, it would
// use the text "EOL".
func rejectMissingFlagValues(app *kong.Node, args []string) error {
	command, words := splitCommandLine(app, args)
	for _, w := range words {
		// The parser reports unknown flags.
		needsNextWord := w.raw[0] == w.flag && flagTakesValue(command, w.flag) && isFlagOf(command, w.flag)
		if !needsNextWord {
			continue
		}

		if len(w.raw) == 1 {
			return fmt.Errorf("%s needs a value", w.flag)
		}
		if isFlagOf(command, w.value) {
			return newFlagAsValueError(command, w)
		}
	}
	return nil
}

func newFlagAsValueError(command *kong.Node, w commandLineArg) error {
	long := w.flag
	if short, _ := lastShortFlag(command, w.flag); short != nil {
		long = "--" + short.Name
	}

	next, _, _ := strings.Cut(w.value, "=") // the next flag's value may be a secret
	return fmt.Errorf("%s needs a value, but is followed by the flag %s; if you mean that as its value, write %s=VALUE",
		w.flag, next, long)
}

// isFlagOf reports whether a word is one of a command's flags, with or without a value.
func isFlagOf(command *kong.Node, word string) bool {
	if short, attached := lastShortFlag(command, word); short != nil {
		return attached == "" || isPlausibleValue(short, attached)
	}

	name, _, _ := strings.Cut(word, "=")
	return findLongFlag(command, name) != nil || isLegacyFlag(command, name)
}

// isPlausibleValue tells a short flag with an attached value, such as -ojson, -n5 or -k:, from a text that only begins
// with the flag's letter, such as -old, -node or -kX3a. Record keys and random ids can look like that.
func isPlausibleValue(short *kong.Flag, attached string) bool {
	switch {
	case short.Enum != "":
		return slices.Contains(short.EnumSlice(), attached)
	case short.Target.Kind() == reflect.Int:
		_, err := parseInteger(attached, 64)
		return err == nil
	}

	// The other short flags take a separator.
	first, _ := utf8.DecodeRuneInString(attached)
	return !unicode.IsLetter(first) && !unicode.IsDigit(first)
}
