package main

import (
	"fmt"
	"io"
	"reflect"
	"slices"

	"github.com/alecthomas/kong"
)

// This file decides, for all commands, what happens when a flag is repeated. The kong parser silently keeps the
// last value, so "topic erase --partition 0 --offset 0 --partition 1 --offset 2" would erase offset 0 of
// partition 1, which the user never asked for.

var (
	// strictCommands reject a flag that is repeated with different values. Other commands only warn, because
	// scripts and shell aliases repeat flags to override them.
	strictCommands = []string{
		"erase",
		"topic erase",
		"topic trim",
		"consumers seek",
		"dead-letters dismiss",
		"dead-letters retry",
		"push resend",
	}
	// harmlessFlags do not select records, partitions or offsets, so repeating them causes only a warning, even
	// in destructive commands.
	harmlessFlags = []string{"output", "give-up-after", "dry-run", "yes"}
)

// A repeatedFlagTracker wraps a flag's decoder and records every value that it decodes: first those from the
// command line, and then the default.
type repeatedFlagTracker struct {
	kong.Mapper
	isBool bool
	values []string
}

// IsBool implements [kong.BoolMapper].
func (m *repeatedFlagTracker) IsBool() bool { return m.isBool }

// Decode implements [kong.Mapper].
func (m *repeatedFlagTracker) Decode(c *kong.DecodeContext, target reflect.Value) error {
	err := m.Mapper.Decode(c, target)
	// Keep the decoded value, so that 1KiB and 1024 compare as equal.
	m.values = append(m.values, fmt.Sprint(reflect.Indirect(target)))
	return err
}

// trackRepeatedFlags makes each flag record its values for checkRepeatedFlags. It skips list flags, which are
// meant to be repeated, and flags with an environment variable, such as --url, which are meant to be
// overridden. It must therefore run after assignServeEnvVars.
func trackRepeatedFlags(k *kong.Kong) error {
	return kong.Visit(k.Model, func(v kong.Visitable, next kong.Next) error {
		if f, ok := v.(*kong.Flag); ok && !f.IsCumulative() && len(f.Envs) == 0 {
			f.Mapper = &repeatedFlagTracker{Mapper: f.Mapper, isBool: f.IsBool()}
		}
		return next(nil)
	})
}

// checkRepeatedFlags looks for flags that are given several times with different values. It returns an error
// for one of the strictCommands, unless the flag is in harmlessFlags, and otherwise prints a warning.
func checkRepeatedFlags(command *kong.Context, warnings io.Writer) error {
	times := map[*kong.Flag]int{}
	for _, p := range command.Path {
		times[p.Flag]++
	}

	for _, f := range command.Flags() {
		noted, ok := f.Mapper.(*repeatedFlagTracker)
		if !ok || len(slices.Compact(noted.values[:times[f]])) < 2 {
			continue
		}

		if slices.Contains(strictCommands, command.Selected().Path()) && !slices.Contains(harmlessFlags, f.Name) {
			return fmt.Errorf("--%s is given with different values, but takes only one; nothing was changed, "+
				"so run the command once for each", f.Name)
		}
		fmt.Fprintf(warnings, "oncelog: --%s is given with different values; only the last one counts\n", f.Name)
	}
	return nil
}
