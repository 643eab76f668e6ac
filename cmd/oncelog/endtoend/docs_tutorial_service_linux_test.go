package endtoend

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// TestServiceTutorial saves the tutorial's programs, types its commands into one shell, and expects them to print what
// the tutorial shows. Only the ports differ.
func TestServiceTutorial(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	r, address := newDocShell(t), reserveAddress(t)
	_, webPort, err := net.SplitHostPort(reserveAddress(t))
	must(t, err)

	r.usePythonClient()
	r.root = t.TempDir()
	r.env = append(r.env, "ONCELOG_LISTEN="+address, "ONCELOG_URL=http://"+address, "no_proxy=*")

	page := strings.NewReplacer("127.0.0.1:8080", address, "localhost:8080", address, "localhost:8000", "127.0.0.1:"+webPort,
		"8000", webPort).Replace(testkit.Pages(t)["tutorial-service"])
	files := captures("Save it as `(.*?)`", page)

	// If a program fails, the tutorial's loops wait forever, so end the shell's process group after five minutes.
	commands := []string{"(sleep 300; kill 0) &\n"}
	shown := map[int]string{} // by index in commands
	for _, m := range codeBlock.FindAllStringSubmatch(page, -1) {
		switch language, text := m[1], m[2]; language {
		case "python":
			must(t, os.WriteFile(filepath.Join(r.root, files[0]), []byte(text), 0o600))
			files = files[1:]
		case "sh":
			commands = append(commands, text)
		default:
			shown[len(commands)-1] = text
		}
	}

	// A program that has crashed would leave the totals that it had written before.
	commands = append(commands, "cat totals.log\n", "wait $server\n")
	shown[len(commands)-2] = ""

	r.typeSteps(commands, shown)
	if len(shown) < 8 {
		t.Errorf("found the output of %d steps, want at least 8", len(shown))
	}
}

func TestServiceTutorialWaitsForEveryPartition(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("usage", 2, openapi.TopicConfig{})
	g.appendTexts("usage", "waiting")
	commit := func(nextOffset int64) {
		_, err := g.client.CommitPosition(t.Context(), "usage", "totals", 0, openapi.CommitRequest{NextOffset: nextOffset})
		must(t, err)
	}

	loop := captures(`(?m)^ +(.*consumers show usage.*done)$`, testkit.Pages(t)["tutorial-service"])[0]
	shell := exec.CommandContext(t.Context(), "bash", "-c", loop, "bash", "totals")
	shell.Env = append(append(os.Environ(), "ONCELOG_URL="+g.url), g.env...)
	must(t, shell.Start())
	ended := make(chan error, 1)
	go func() { ended <- shell.Wait() }()

	for _, state := range []string{"the consumer does not exist", "one partition has a record left"} {
		select {
		case err := <-ended:
			t.Fatalf("the wait has ended with %v while %s", err, state)
		case <-time.After(time.Second):
			commit(0)
		}
	}

	commit(1)
	must(t, <-ended)
}

// usePythonClient makes python3 an interpreter that can import the checkout's client, or skips the test.
func (r *docShell) usePythonClient() {
	r.t.Helper()
	python, err := exec.LookPath(findPython(r.t))
	must(r.t, err)

	// A link would lose the packages of a virtual environment.
	script := fmt.Appendf(nil, "#!/bin/sh\nexec %q \"$@\"\n", python)
	must(r.t, os.WriteFile(filepath.Join(r.dir, "python3"), script, 0o700))
	r.env = append(r.env, "PATH="+r.dir+":"+os.Getenv("PATH"), "PYTHONPATH="+filepath.Join(r.root, "openapi/clients/python/src"))
}
