package main

import (
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// manualPages maps a command to the manual page that explains it and its subcommands. The help of unlisted
// commands refers to reference.md.
var manualPages = map[string]string{
	"demo":         "tutorial-webhooks.md",
	"serve":        "operation.md",
	"topic erase":  "erase.md",
	"topic close":  "streams.md",
	"produce":      "commands.md",
	"consume":      "commands.md",
	"erase":        "erase.md",
	"copy":         "move.md",
	"relay":        "scale.md",
	"source":       "webhooks.md",
	"push":         "pushes.md",
	"push resend":  "dead-letters.md",
	"forward":      "pushes.md",
	"dead-letters": "dead-letters.md",
	"story":        "dead-letters.md",
	"token":        "access.md",
	"findings":     "findings.md",
	"backup":       "backup.md",
	"restore":      "recovery.md",
	"bucket":       "bucket.md",
	"tidy":         "disk.md",
	"compact":      "disk.md",
	"bench":        "benchmarks.md",
}

// examples maps a command to the example command lines that its help shows.
var examples = map[string][]string{
	"serve":        {"oncelog serve --data /var/lib/oncelog --auto-create-topics 1"},
	"topic create": {"oncelog topic create orders --partitions 4 --retention 30d"},
	"topic trim":   {"oncelog topic trim orders --before 2026-01-01T00:00:00Z"},
	"topic erase": {
		"oncelog topic erase orders --key customer-17",
		"oncelog topic erase orders --partition 0 --offset 41,42",
	},
	"produce": {
		"oncelog produce orders --idempotency-key-from each:/id < orders.jsonl",
		"oncelog produce logs --name app-log < app.log",
	},
	"consume": {
		"oncelog consume orders --from -10 --follow",
		"oncelog consume orders --where body:/status=paid -o json",
		"oncelog consume orders --from 2026-01-01T00:00:00Z --until 2026-01-02T00:00:00Z",
	},
	"copy":          {"oncelog copy https://old.example.org https://new.example.org orders"},
	"relay":         {"oncelog relay http://localhost:8080 https://gateway.example.org orders --name front-1"},
	"source set":    {"oncelog source set payments --preset stripe --secret-file stripe-secret"},
	"push set":      {"oncelog push set payments shop https://shop.example.org/events \\\n\t  --secret-file push-secret --dead-letter-topic payments-failed"},
	"source update": {"oncelog source update payments --key-from body:/data/object/customer"},
	"push update": {
		"oncelog push update payments shop --concurrency 16 --rate 100/m",
		"oncelog push update payments shop --clear rate",
	},
	"push resend":    {"oncelog push resend payments shop --all"},
	"forward":        {"oncelog forward payments localhost:3000/events"},
	"story":          {"oncelog story payments evt_1"},
	"consumers seek": {"oncelog consumers seek payments shop --to 2026-01-02T03:04:05Z"},
	"token create": {
		"oncelog token create --name shop --scope produce --topic-prefix shop.",
		"oncelog token create --name billing --scope consume:payments,produce:invoices",
	},
	"backup":  {"oncelog backup monday.db"},
	"restore": {"oncelog restore monday.db ./restored-data"},
}

// manualPageForCommand returns the page of the manual that explains a command, or "".
func manualPageForCommand(command *kong.Node) string {
	if page := manualPages[command.Path()]; page != "" || command.Parent == nil {
		return page
	}
	return manualPageForCommand(command.Parent)
}

// addHelpExamplesAndLinks appends examples and the path of a manual page to the help of every command below parent.
func addHelpExamplesAndLinks(parent *kong.Node) {
	for _, command := range parent.Children {
		// Give subcommands a plain "Commands:" heading. They would otherwise inherit the heading of their
		// parent's group.
		if parent.Parent != nil {
			command.Group = &kong.Group{Key: "commands", Title: "Commands:"}
		}

		if lines := examples[command.Path()]; lines != nil {
			command.Detail += "\n\nFor example:\n\n\t" + strings.Join(lines, "\n\t")
		}
		page := manualPageForCommand(command)
		if page == "" {
			page = "reference.md#" + strings.ReplaceAll(command.Path(), " ", "-")
		}
		command.Detail = strings.TrimSpace(command.Detail + "\n\nManual: docs/" + page + " in oncelog's source code")

		addHelpExamplesAndLinks(command)
	}
}

// rewriteHelpCommandAsFlag turns "oncelog help COMMAND" into "oncelog --help COMMAND".
func rewriteHelpCommandAsFlag(args []string) []string {
	if len(args) == 0 || args[0] != "help" {
		return args
	}
	for len(args) > 0 && args[0] == "help" {
		args = args[1:]
	}
	// --help goes first, so that it cannot be mistaken for a flag's value or for an argument after "--".
	return slices.Concat([]string{"--help"}, args)
}

// printHelp prints kong's default help, except that the top-level command groups are indented under a single
// "Commands:" heading. Scripts rely on finding the commands in the indented lines after that heading.
func printHelp(options kong.HelpOptions, command *kong.Context) error {
	if command.Selected() != nil {
		return kong.DefaultHelpPrinter(options, command)
	}

	var printed strings.Builder
	out := command.Stdout
	command.Stdout = &printed
	err := kong.DefaultHelpPrinter(options, command)
	command.Stdout = out
	if err != nil {
		return err
	}

	first := commandGroups["start"]
	text := strings.Replace(printed.String(), "\n"+first, "\nCommands:\n\n"+first, 1)
	for _, title := range commandGroups {
		text = strings.Replace(text, "\n"+title, "\n "+title, 1)
	}
	_, err = io.WriteString(out, text)
	return err
}
