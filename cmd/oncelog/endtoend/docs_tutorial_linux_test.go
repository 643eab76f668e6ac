package endtoend

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

var codeBlock = regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```$")

// TestTutorial types the tutorial's commands into one shell, and expects them to print exactly what the tutorial shows.
// Only the server's address differs, and the way in which the Go module gets its requirements.
func TestTutorial(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r, address := newDocShell(t), reserveAddress(t)
	checkout := r.root
	r.root = t.TempDir()
	r.env = append(r.env, "ONCELOG_LISTEN="+address, "ONCELOG_URL=http://"+address)
	must(t, os.WriteFile(filepath.Join(r.dir, ".curlrc"), []byte("silent\nconnect-to = localhost:8080:"+address+"\n"), 0o600))

	page := testkit.Pages(t)["tutorial"]
	adapted := strings.NewReplacer("127.0.0.1:8080", address, "/path/to/oncelog", checkout, "go mod tidy",
		offlineTidy(checkout)).Replace(page)
	// The server logs in the background, so on a busy machine the line of the third start may come after it is ready.
	const awaitLogLine = `until [ "$(grep -c recovered server.log)" -ge 3 ] || ((++tries > 300)); do sleep 0.1; done; `
	adapted = strings.Replace(adapted, "grep recovered", awaitLogLine+"grep recovered", 1)

	var commands []string
	shown := map[int]string{} // by index in commands
	for _, m := range codeBlock.FindAllStringSubmatch(adapted, -1) {
		switch language, text := m[1], m[2]; language {
		case "go":
			must(t, os.WriteFile(filepath.Join(r.root, "main.go"), []byte(text), 0o600))
		case "sh":
			commands = append(commands, text)
			// The status page shows the snapshot that the tutorial links to from this route.
			if strings.Contains(text, "kill $server") {
				link := regexp.MustCompile(`<http://(localhost:8080/)#/(snapshots/.*?)>`).FindStringSubmatch(page)
				commands = append(commands[:len(commands)-1], "curl -X POST "+link[1]+link[2]+"/verify\n", text+"wait $server\n")
				shown[len(commands)-2] = `{"match":true,…}`
			}
		default:
			shown[len(commands)-1] = text
		}
	}

	r.typeSteps(commands, shown)
	if len(shown) < 10 {
		t.Errorf("found the output of %d steps, want at least 10", len(shown))
	}
}

// typeSteps runs commands in one shell. shown has what some of them must print, by their index. In it, … stands for any
// text within a line.
func (r *docShell) typeSteps(commands []string, shown map[int]string) {
	t := r.t
	t.Helper()

	output := func(i int) string { return filepath.Join(r.dir, fmt.Sprint("output", i)) }
	script := "set +e\n" // Some commands are meant to fail.
	for i, text := range commands {
		script += fmt.Sprintf("{\n%s} > %q 2>&1\n", text, output(i))
	}

	shell := r.command(script)
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(t, shell.Start())
	t.Cleanup(func() { _ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }) // in case the server is left running
	if err := shell.Wait(); err != nil {
		t.Errorf("the server does not stop cleanly: %v", err)
	}

	for i, want := range shown {
		printed, err := os.ReadFile(output(i))
		must(t, err)
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(want)), "…", ".*") + `\s*$`
		if !regexp.MustCompile(pattern).Match(printed) {
			t.Errorf("%s\nprinted\n%s\nwant\n%s", commands[i], printed, want)
		}
	}
}

// offlineTidy returns commands that do for a page's module what go mod tidy does, which would need the network. They
// copy the requirements of the checkout.
func offlineTidy(checkout string) string {
	return fmt.Sprintf(`sed -n '/^require (/,/^)/p' %[1]q/go.mod >> go.mod && cp %[1]q/go.sum . && `+
		`go mod edit -require github.com/oncelog/oncelog@v0.0.0 -go "$(sed -n 's/^go //p' %[1]q/go.mod)"`, checkout)
}
