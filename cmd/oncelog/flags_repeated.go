package main

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/alecthomas/kong"
)

// This file refuses a flag that takes one value, but is given several. The kong parser silently keeps the last
// value, so "token revoke --name anna --name ben" would leave anna's token working.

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

// trackRepeatedFlags makes each flag record its values for rejectRepeatedFlags. It skips list flags, which are
// meant to be repeated.
func trackRepeatedFlags(k *kong.Kong) error {
	return kong.Visit(k.Model, func(v kong.Visitable, next kong.Next) error {
		if f, ok := v.(*kong.Flag); ok && !f.IsCumulative() {
			f.Mapper = &repeatedFlagTracker{Mapper: f.Mapper, isBool: f.IsBool()}
		}
		return next(nil)
	})
}

// rejectRepeatedFlags returns an error if a flag is given several times with different values.
//
// The exception is the --listen of serve, which a script that starts the server may append to override its own. Unlike
// a wrong --data or --access-file, a wrong address is noticed at once.
func rejectRepeatedFlags(command *kong.Context) error {
	times := map[*kong.Flag]int{}
	for _, p := range command.Path {
		times[p.Flag]++
	}

	for _, f := range command.Flags() {
		if f.Name == "listen" && command.Selected().Name == "serve" {
			continue
		}

		tracker, ok := f.Mapper.(*repeatedFlagTracker)
		if ok && times[f] > 1 && len(slices.Compact(tracker.values[:times[f]])) > 1 {
			return fmt.Errorf("--%s is given with different values, but takes only one", f.Name)
		}
	}
	return nil
}
