package main

import (
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

func TestExamplesInHelpAreValid(t *testing.T) {
	for path, lines := range examples {
		for _, line := range lines {
			args, _, _ := strings.Cut(strings.ReplaceAll(strings.TrimPrefix(line, "oncelog "), "\\\n", ""), "<")

			command, warnings, err := parseLine(args)
			if err != nil || warnings != "" {
				t.Errorf("%s: %q has the error %v and the warnings %q, want neither", path, line, err, warnings)
			} else if got := command.Selected().Path(); got != path {
				t.Errorf("%q is an example of %s, want %s", line, got, path)
			}
		}
	}
}

func TestHelpLinksToPagesThatExist(t *testing.T) {
	commands := visibleCommands(commandModel(t))
	for path, page := range manualPages {
		if !slices.ContainsFunc(commands, func(c *kong.Node) bool { return c.Path() == path }) {
			t.Errorf("manualPages has %q, which is not a visible command", path)
		}
		if _, err := os.Stat("../../docs/" + page); err != nil {
			t.Errorf("the help of %s links to a missing page: %v", path, err)
		}
	}
}

func TestEachCommandHasAGroup(t *testing.T) {
	for _, command := range commandModel(t).Children {
		if command.Group == nil || commandGroups[command.Group.Key] == "" {
			t.Errorf("%s is in none of commandGroups", command.Name)
		}
	}
}

func TestCommandsAreListedUnderOneHeading(t *testing.T) {
	t.Parallel()
	var help strings.Builder
	run(t.Context(), []string{"--help"}, nil, &help, io.Discard)

	section := regexp.MustCompile(`(?m)^Commands:\n(( .*)?\n)*`).FindString(help.String())
	for _, command := range []string{"demo", "topic", "bucket"} {
		if !strings.Contains(section, "\n  "+command+" ") {
			t.Errorf("%s is not listed under the heading Commands:\n%s", command, section)
		}
	}
}

func TestDemoLinksToTheTutorialForWebhooks(t *testing.T) {
	t.Parallel()
	var help strings.Builder
	run(t.Context(), []string{"demo", "--help"}, nil, &help, io.Discard)

	if want := "docs/tutorial-webhooks.md"; !strings.Contains(help.String(), want) {
		t.Errorf("the help does not link to %s:\n%s", want, &help)
	}
}
