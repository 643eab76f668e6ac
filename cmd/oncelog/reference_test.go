package main

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

const renewReference = "go test ./cmd/oncelog -run TestReferenceIsCurrent -renew"

var renew = flag.Bool("renew", false, "write docs/reference.md from the help")

// docs/reference.md must match --help for every command and flag.
func TestReferenceIsCurrent(t *testing.T) {
	const file = "../../docs/reference.md"
	want := writeReference(t, commandModel(t))
	if *renew {
		must(t, os.WriteFile(file, []byte(want), 0o644))
	}

	got, err := os.ReadFile(file)
	must(t, err)
	if strings.ReplaceAll(string(got), "\r\n", "\n") != want {
		t.Errorf("docs/reference.md differs from the help; run %s", renewReference)
	}
}

// reference is the page while it is being written.
type reference struct {
	strings.Builder
	explained map[string]string // the heading under which each flag is explained, by the flag's line
}

// markdown escapes the characters of a help text that Markdown would take for markup.
var markdown = strings.NewReplacer("*", `\*`, "<", `\<`, "|", `\|`, "~", `\~`).Replace

func writeReference(t *testing.T, root *kong.Node) string {
	t.Helper()
	r := &reference{explained: map[string]string{}}
	fmt.Fprintf(r, "# Reference of commands\n\n<!-- Generated from the help. To renew it: %s -->\n\n", renewReference)
	r.WriteString("This page lists all commands and flags, as `oncelog help COMMAND` prints them, " +
		"and [the settings of a topic](#topic-settings).\n\n")
	r.contents(root)
	general, _, _ := strings.Cut(root.Detail, "\n\noncelog help")
	r.paragraphs(general)

	commands := visibleCommands(root)
	flagsOf := func(path string) []*kong.Flag {
		return commands[slices.IndexFunc(commands, func(c *kong.Node) bool { return c.Path() == path })].Flags
	}
	r.WriteString("## Shared flags\n\nEvery command takes the general flags. " +
		"Commands that connect to a server also take the connection flags, " +
		"and commands shown with `[-o json]` take `--output`.\n\n" +
		"If a flag's description ends with an environment variable in parentheses, " +
		"you can also set the flag through that variable or in the `--config` file.\n\n")
	r.flags("Shared flags", slices.Concat(root.Flags, flagsOf("topic list")))
	r.topicSettings(t, flagsOf("topic create"))

	for _, command := range commands {
		r.command(command)
	}
	return strings.TrimSuffix(r.String(), "\n")
}

func linkTo(heading string) string {
	return fmt.Sprintf("[%s](#%s)", heading, strings.ReplaceAll(strings.ToLower(heading), " ", "-"))
}

// contents lists the commands by group.
func (r *reference) contents(root *kong.Node) {
	var titles []string
	links := map[string][]string{}
	for _, command := range root.Children {
		if title := command.Group.Title; !command.Hidden {
			titles, links[title] = append(titles, title), append(links[title], linkTo(command.Name))
		}
	}
	for _, title := range slices.Compact(titles) {
		fmt.Fprintf(r, "- %s %s\n", title, strings.Join(links[title], ", "))
	}
	r.WriteString("\n")
}

// topicSettings writes the table of a topic's settings. It checks that the help gives each default as the store has it.
func (r *reference) topicSettings(t *testing.T, flags []*kong.Flag) {
	t.Helper()
	r.WriteString("## Topic settings\n\nConfigure a topic with these flags of `topic create` and `topic update`, " +
		"or with the JSON fields of a topic in the HTTP API. " +
		"In JSON, durations are in milliseconds, sizes are in bytes, and `unlimited` is -1.\n\n" +
		"| JSON name | Flag | Default | Meaning |\n|---|---|---|---|\n")

	for setting, value := range reflect.ValueOf(openapi.TopicSettings(store.DefaultConfig())).Fields() {
		field, _ := reflect.TypeFor[topicFlags]().FieldByName(setting.Name)
		f := flags[slices.IndexFunc(flags, func(f *kong.Flag) bool { return f.Name == field.Tag.Get("name") })]
		name, _, _ := strings.Cut(setting.Tag.Get("json"), ",")
		byDefault := formatSettingValue(field.Tag, value)
		if value.CanInt() && !strings.Contains(f.Help, "Default "+byDefault) {
			t.Errorf("the help of --%s lacks the default %s", f.Name, byDefault)
		}
		if byDefault == "" {
			byDefault = "none"
		}

		meaning := strings.TrimSuffix(f.Help, " Default "+byDefault+".")
		fmt.Fprintf(r, "| `%s` | `%s` | %s | %s |\n", name, flagName(f), byDefault, markdown(meaning))
		r.explained[flagLine(f)] = "Topic settings"
	}
	r.WriteString("\n")
}

// obviousArguments are the help texts of arguments that a command's usage line already explains.
var obviousArguments = []string{
	"The topic.", "The partition.", "The name of the consumer.", "The producer's name.", "Limit the command to this topic.",
}

func (r *reference) command(command *kong.Node) {
	fmt.Fprintf(r, "%s %s\n\n", strings.Repeat("#", command.Depth()+2), command.Path())
	if command.Leaf() {
		usage := strings.TrimSuffix(command.Summary(), " [flags]")
		if slices.ContainsFunc(command.Flags, func(f *kong.Flag) bool { return f.Name == "output" }) {
			usage += " [-o json]"
		}
		fmt.Fprintf(r, "`oncelog %s`\n\n", usage)
	}

	summary := command.Help
	if page := manualPages[command.Path()]; page != "" {
		summary += fmt.Sprintf(" See [%s](%s).", page, page)
	}

	detail, _, _ := strings.Cut(command.Detail, "Manual: ")
	r.paragraphs(summary + "\n\n" + strings.Replace(detail, "For example:\n\n", "", 1))
	for _, argument := range command.Positional {
		if !slices.Contains(obviousArguments, argument.Help) {
			fmt.Fprintf(r, "- `%s`: %s\n", argument.Summary(), helpOf(argument))
		}
	}
	r.flags(command.Path(), command.Flags)
}

// paragraphs writes a help text, in which indented paragraphs are code.
func (r *reference) paragraphs(text string) {
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		paragraph = strings.Trim(paragraph, "\n")
		switch indent := paragraph[:len(paragraph)-len(strings.TrimLeft(paragraph, " \t"))]; {
		case paragraph == "":
		case indent != "":
			fmt.Fprintf(r, "```text%s\n```\n\n", strings.ReplaceAll("\n"+paragraph, "\n"+indent, "\n"))
		default:
			r.WriteString(markdown(paragraph) + "\n\n")
		}
	}
}

// flags explains the flags under a heading, by group. For those that are explained already, it links there.
func (r *reference) flags(heading string, flags []*kong.Flag) {
	titles, sections := []string{""}, []string(nil)
	lines, names := map[string]string{}, map[string][]string{}
	for _, f := range flags {
		line, title := flagLine(f), ""
		if f.Group != nil {
			title = f.Group.Title
		}
		switch section := r.explained[line]; {
		case f.Hidden, section == "Shared flags":
		case section == "" || len(line) < 80 && section != "Topic settings": // a link would be no shorter
			titles, lines[title] = appendOnce(titles, title), lines[title]+line
			r.explained[line] = heading
		default:
			sections, names[section] = appendOnce(sections, section), append(names[section], "`--"+f.Name+"`")
		}
	}

	for _, section := range sections {
		lines[""] += fmt.Sprintf("- %s: see %s.\n", strings.Join(names[section], ", "), linkTo(section))
	}

	for _, title := range titles {
		if title != "" {
			r.endList()
			r.WriteString("**" + title + "**\n\n")
		}
		r.WriteString(lines[title])
	}
	r.endList()
}

func (r *reference) endList() {
	if !strings.HasSuffix(r.String(), "\n\n") {
		r.WriteString("\n")
	}
}

func appendOnce(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

func flagLine(f *kong.Flag) string {
	return fmt.Sprintf("- `%s`: %s\n", flagName(f), helpOf(f.Value))
}

// helpOf returns the help of a flag or an argument, with its variable. Two $ in a line would be shown as a formula.
func helpOf(v *kong.Value) string {
	return markdown(strings.ReplaceAll(kong.DefaultHelpValueFormatter(v), "($", "("))
}

func flagName(f *kong.Flag) string {
	if f.Tag.Negatable != "" {
		return "--[no-]" + f.Name
	}
	return f.String()
}
