package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// secretFiles makes the files that the pages ask their readers to save.
const secretFiles = `for name in stripe linear push; do
	echo whsec_c2VjcmV0IG9mIGFuIGV4YW1wbGUsIDMyIGJ5dGVzISE= > $name-secret
done
`

// eventArrives is a sender's webhook for the topic payments.
const eventArrives = `oncelog source set payments --preset token --header X-Token --secret-file stripe-secret --idempotency-key-from body:/id
curl --fail localhost:8080/hooks/payments -H "X-Token: $(cat stripe-secret)" -H 'Content-Type: application/json' -d '{"id":"evt_1"}'
`

// guide is what a page takes for granted.
type guide struct {
	flags string // of its server
	// before has commands to run before the first example that begins with their key.
	before map[string]string
}

var guides = map[string]guide{
	"durable-streams": {flags: "--durable-streams"},
	"erase":           {before: map[string]string{"oncelog topic erase": "oncelog topic create orders; seq 300 | oncelog produce orders"}},
	"pushes":          {before: map[string]string{"oncelog story": "oncelog push pause payments shop\n" + eventArrives}},
	"webhooks":        {before: map[string]string{"oncelog source find": eventArrives}},
	"shippers":        {before: map[string]string{"oncelog produce": `echo '{"id":3}' > events.jsonl`}},
}

// ranElsewhere are the pages whose examples need more than a server, and have tests of their own.
var ranElsewhere = map[string]bool{"bucket": true, "databases": true, "streams": true}

var shellBlock = regexp.MustCompile("(?ms)^```sh\n(.*?)^```$")

// pages returns the text of each page of the docs, by its name.
func pages(t *testing.T) map[string]string {
	t.Helper()
	files, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for _, file := range append(files, "../../README.md") {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		name := strings.TrimSuffix(filepath.Base(file), ".md")
		if file == "../../docs/README.md" {
			name = "./README" // the list of pages, which is not the project's README
		}
		all[name] = string(text)
	}
	return all
}

// TestDocs runs the shell examples of each page, in their order, with a new server.
func TestDocs(t *testing.T) {
	t.Parallel()
	for name, text := range pages(t) {
		blocks := shellBlock.FindAllStringSubmatch(text, -1)
		if name == "README" || ranElsewhere[name] || len(blocks) == 0 {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, g := newReader(t), guides[name]
			r.serve("oncelog serve " + g.flags)
			r.root = t.TempDir()
			r.run(secretFiles)
			prepared := map[string]bool{}
			for _, block := range blocks {
				for start, commands := range g.before {
					if strings.HasPrefix(block[1], start) && !prepared[start] {
						prepared[start] = true
						r.run(commands)
					}
				}
				if out := r.run(block[1]); strings.Contains(out, `"status":`) {
					t.Errorf("%s\nwrites %s", block[1], out)
				}
			}
		})
	}
}

// TestCommandLinesInDocs also covers the examples that need a cluster, certificates or a container engine, and cannot
// simply be run: their commands, flags and files must exist.
func TestCommandLinesInDocs(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	command := regexp.MustCompile(`(?m)^(?:    )?(oncelog|docker) ([^|<>#…\n]*)`)
	prose := regexp.MustCompile(`^(can|is|has|needs|recognises) `) // a paragraph may begin with the name too
	for name, text := range pages(t) {
		for _, m := range command.FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", " "), -1) {
			if m[1] == "docker" {
				namesFiles(t, m[2])
			}
			if m[1] == "docker" || prose.MatchString(m[2]) {
				continue
			}
			words, err := exec.CommandContext(t.Context(), "bash", "-fc", `printf '%s\0' `+m[2]).Output()
			if err != nil {
				t.Fatalf("%s: %s: %v", name, m[0], err)
			}
			args := strings.Split(strings.TrimSuffix(string(words), "\x00"), "\x00")
			if _, _, err := parse(args, &stdio{out: io.Discard, err: io.Discard}); err != nil {
				t.Errorf("%s: %s: %v", name, m[0], err)
			}
		}
	}
}

// TestLinks: the files and headings that the pages link to are there.
func TestLinks(t *testing.T) {
	t.Parallel()
	link := regexp.MustCompile(`(?:\]\(|src=")([^)":#]*)(?:#([^)]+))?[)"]`)
	for name, text := range pages(t) {
		page := "../../docs/" + name + ".md"
		if name == "README" {
			page = "../../README.md"
		}
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			target := page
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(page), m[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: %v", name, err)
			} else if m[2] != "" && !anchorsOf(t, target)[m[2]] {
				t.Errorf("%s: %s has no heading #%s", name, target, m[2])
			}
		}
	}
}

// anchorsOf returns the anchors of a page's headings, as GitHub names them.
func anchorsOf(t *testing.T, file string) map[string]bool {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)`).FindAllStringSubmatch(string(text), -1) {
		all[strings.ReplaceAll(regexp.MustCompile(`[^\w -]`).ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")] = true
	}
	return all
}
