package main

import (
	"fmt"
	"io"
	"reflect"
	"slices"

	"github.com/alecthomas/kong"
)

// kong keeps the last value of a repeated flag. With --partition 0 --offset 0 --partition 1 --offset 2, topic erase
// would then erase a record that nobody has named. This file decides what a repeated flag means, for all commands.

var (
	// strictCommands refuse a repeated flag. The others only warn, because scripts and shell aliases override flags.
	strictCommands = []string{"erase", "topic erase", "topic trim", "consumers seek", "dead-letters dismiss", "push resend"}
	// harmlessFlags choose no records, partitions or position, so strict commands only warn about them too.
	harmlessFlags = []string{"output", "give-up-after", "dry-run", "yes"}
)

// recordingFlagMapper decodes a flag, and notes each value that it gets: first those of the command line, and then the default.
type recordingFlagMapper struct {
	kong.Mapper
	isBool bool
	values []string
}

// IsBool implements [kong.BoolMapper].
func (m *recordingFlagMapper) IsBool() bool { return m.isBool }

// Decode implements [kong.Mapper].
func (m *recordingFlagMapper) Decode(c *kong.DecodeContext, target reflect.Value) error {
	err := m.Mapper.Decode(c, target)
	m.values = append(m.values, fmt.Sprint(reflect.Indirect(target))) // decoded, so that 1KiB equals 1024
	return err
}

// trackRepeatedFlags prepares the flags for checkRepeats. Lists are meant to be repeated, and settings such as --url to be
// overridden, so it leaves them out. It must follow nameSettings.
func trackRepeatedFlags(k *kong.Kong) error {
	return kong.Visit(k.Model, func(v kong.Visitable, next kong.Next) error {
		if f, ok := v.(*kong.Flag); ok && !f.IsCumulative() && len(f.Envs) == 0 {
			f.Mapper = &recordingFlagMapper{Mapper: f.Mapper, isBool: f.IsBool()}
		}
		return next(nil)
	})
}

// checkRepeatedFlags refuses a flag that the command line has with different values, or warns about it.
func checkRepeatedFlags(command *kong.Context, warnings io.Writer) error {
	times := map[*kong.Flag]int{}
	for _, p := range command.Path {
		times[p.Flag]++
	}
	for _, f := range command.Flags() {
		noted, ok := f.Mapper.(*recordingFlagMapper)
		if !ok || len(slices.Compact(noted.values[:times[f]])) < 2 {
			continue
		}
		if slices.Contains(strictCommands, command.Selected().Path()) && !slices.Contains(harmlessFlags, f.Name) {
			return fmt.Errorf("--%s is given with different values, but takes only one; nothing was changed, so run the command once for each", f.Name)
		}
		fmt.Fprintf(warnings, "oncelog: --%s is given with different values; only the last one counts\n", f.Name)
	}
	return nil
}
