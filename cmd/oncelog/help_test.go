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
			if command, warnings, err := parseLine(args); err != nil || warnings != "" || command.Selected().Path() != path {
				t.Errorf("%s: %s: %v %s", path, line, err, warnings)
			}
		}
	}
}

func TestHelpLinksToPagesThatExist(t *testing.T) {
	commands := visibleCommands(commandModel(t))
	for path, page := range manualPages {
		if !slices.ContainsFunc(commands, func(c *kong.Node) bool { return c.Path() == path }) {
			t.Errorf("there is no command %s", path)
		}
		if _, err := os.Stat("../../docs/" + page); err != nil {
			t.Errorf("%s: %v", path, err)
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
			t.Errorf("%s is not in the section:\n%s", command, section)
		}
	}
}

func TestDemoLinksToTheTutorialForWebhooks(t *testing.T) {
	t.Parallel()
	var help strings.Builder
	run(t.Context(), []string{"demo", "--help"}, nil, &help, io.Discard)
	if !strings.Contains(help.String(), "docs/tutorial-webhooks.md") {
		t.Error(help.String())
	}
}
