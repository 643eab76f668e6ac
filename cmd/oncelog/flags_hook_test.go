package main

import (
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
)

// execute finds a flag group's hook only if Go promotes it to the command. Go silently does not if two groups have one,
// or if the group is a named field. A hook with another signature would be skipped too.
func TestNoHookOfAFlagGroupIsSkipped(t *testing.T) {
	parser, err := newParser(cli.NewStdio(strings.NewReader(""), io.Discard, io.Discard), func() {})
	if err != nil {
		t.Fatal(err)
	}

	commandsWithHook := 0
	for _, command := range parser.Model.Leaves(false) {
		if !containsHook(command.Target.Type()) {
			continue
		}

		commandsWithHook++
		if _, ok := reflect.TypeAssert[cli.BeforeRunHook](command.Target.Addr()); !ok {
			t.Errorf("%s has flags with a method BeforeRun that is never called; want the command to be a cli.BeforeRunHook",
				command.FullPath())
		}
	}

	if commandsWithHook == 0 {
		t.Error("found no command with a hook, want at least those with --where")
	}
}

// containsHook reports whether a struct, or any group of flags in it, has a method BeforeRun.
func containsHook(group reflect.Type) bool {
	if group.Kind() == reflect.Pointer {
		group = group.Elem()
	}
	if group.Kind() != reflect.Struct {
		return false
	}
	if _, ok := reflect.PointerTo(group).MethodByName("BeforeRun"); ok {
		return true
	}

	for field := range group.Fields() {
		_, hasEmbedTag := field.Tag.Lookup("embed")
		if (field.Anonymous || hasEmbedTag) && containsHook(field.Type) {
			return true
		}
	}
	return false
}
