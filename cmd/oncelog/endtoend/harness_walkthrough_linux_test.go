package endtoend

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// walkthrough runs the console examples of a guide, and compares their output with what the guide shows.
type walkthrough struct {
	t    *testing.T
	page string
	dir  string   // the working directory of commands and servers
	env  []string // of commands
	// replacements has pairs of a text in the guide, such as an address, and what stands for it in this test.
	replacements []string
	// stubs has substitutes for commands that cannot be run, such as those of systemd.
	stubs map[string]func()
	// serveFlags are added to each oncelog serve. served is the server that the last one has started.
	serveFlags []string
	served     *serverProcess
}

func newWalkthrough(t *testing.T, page string) *walkthrough {
	t.Helper()
	testenv.NeedPrograms(t, "bash")
	needCurl(t)

	w := &walkthrough{t: t, page: page, dir: t.TempDir()}
	w.env = append(os.Environ(), "CURL_HOME="+w.dir, "no_proxy=*")
	w.writeFile(".curlrc", "silent\nshow-error\n")
	return w
}

// writeFile writes a file in the working directory, and returns its path.
func (w *walkthrough) writeFile(name, content string) string {
	w.t.Helper()
	path := filepath.Join(w.dir, name)
	must(w.t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(w.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// useServer makes g the server that commands use by default.
func (w *walkthrough) useServer(g *serverProcess) {
	w.env = append(append(w.env, "ONCELOG_URL="+g.url), g.env...)
}

var (
	anyHeading   = regexp.MustCompile(`(?m)^##+ `)
	consoleBlock = regexp.MustCompile("(?ms)^```console\n(.*?)^```$")
	logMessage   = regexp.MustCompile(`msg=("[^"]*"|\w+)`)
	prompt       = regexp.MustCompile(`(?m)^\$ `)
)

// runSection runs the examples between a heading and the next one, and returns what each command has printed.
func (w *walkthrough) runSection(heading string) (outputs []string) {
	w.t.Helper()
	_, section, _ := strings.Cut(testkit.Pages(w.t)[w.page], "# "+heading+"\n")
	blocks := consoleBlock.FindAllStringSubmatch(anyHeading.Split(section, 2)[0], -1)
	if len(blocks) == 0 {
		w.t.Fatalf("%s.md has no examples under %q", w.page, heading)
	}

	for _, block := range blocks {
		for _, step := range prompt.Split(strings.NewReplacer(w.replacements...).Replace(block[1]), -1)[1:] {
			command, shown, _ := strings.Cut(step, "\n")
			if flags, ok := strings.CutPrefix(command, "oncelog serve "); ok {
				outputs = append(outputs, w.serve(strings.Fields(flags), shown))
			} else {
				outputs = append(outputs, w.run(command))
			}
			w.wantShownLines(command, shown, outputs[len(outputs)-1])
		}
	}
	return outputs
}

// run runs a command, or its stub, and returns the output.
func (w *walkthrough) run(command string) string {
	w.t.Helper()
	if do := w.stubs[command]; do != nil {
		do()
		return ""
	}

	needOpenSSLIfUsed(w.t, command)
	cmd := exec.CommandContext(w.t.Context(), "bash", "-euc", command)
	cmd.Dir, cmd.Env = w.dir, w.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		w.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}

// serve starts a server, and waits for the last log line that the guide shows of it.
func (w *walkthrough) serve(flags []string, shown string) (log string) {
	w.t.Helper()
	message := "ready"
	if lines := logMessage.FindAllStringSubmatch(shown, -1); lines != nil {
		message = strings.Trim(lines[len(lines)-1][1], `"`)
	}

	g := newUnstartedServer(w.t, slices.Concat(flags, w.serveFlags)...)
	g.dir = w.dir
	if at := slices.Index(flags, "--data"); at >= 0 {
		g.data = filepath.Join(w.dir, flags[at+1])
	}

	g.launch()
	w.served = g
	waitUntil(w.t, startTimeout, "the server logs "+message, func() bool { return g.logs.find(message, &struct{}{}) == nil })

	// The harness needs the log as JSON, and a terminal gets it as text.
	return strings.NewReplacer(`"msg":"ready"`, " msg=ready ", `"msg":`, " msg=", `",`, `" `).Replace(g.logs.tail(100_000))
}

// wantShownLines expects each line that the guide shows among the lines that were printed. … stands for any text, and the
// widths of columns do not matter.
func (w *walkthrough) wantShownLines(command, shown, printed string) {
	w.t.Helper()
	for line := range strings.Lines(shown) {
		pattern := regexp.QuoteMeta(strings.Join(strings.Fields(line), " "))
		if !regexp.MustCompile("(?m)^" + strings.NewReplacer("…", ".*", " ", " +").Replace(pattern) + " *$").MatchString(printed) {
			w.t.Errorf("%s\ngot\n%s\nwant the line\n%s", command, printed, line)
		}
	}
}
