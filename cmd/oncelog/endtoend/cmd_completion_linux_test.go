package endtoend

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// TestTabInBash types each line up to its | into an interactive bash, and then Tab, which must add the rest.
func TestTabInBash(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})

	server := "--url " + g.url
	lines := []string{
		"consume payments --fol|low",
		"consume payments -o j|son",
		"consume --output=j|son",
		"consume --limit=3 --url=" + g.url + " paym|ents",
		"consume --url '" + g.url + "' --from 2026-01-02T03:04:05Z paym|ents",
		"consume " + server + " --where body:/type=paid |payments",
		"erase " + server + " --topic=|payments",
		"push set t c https://example.org:8443/in?a=b --preset=st|",
		"push set t c https://example.org:8443/in?a=b --preset=str|ipe",
		"push set t c localhost:3000 --secret-file=saved-s|ecret",
		"help topic desc|ribe",
	}

	for name, library := range map[string]string{
		"plain": os.DevNull, "bash-completion": "/usr/share/bash-completion/bash_completion",
	} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedPrograms(t, "bash")
			if _, err := os.Stat(library); err != nil {
				testenv.Lacks(t, name, err)
			}

			home := t.TempDir()
			if err := os.WriteFile(filepath.Join(home, "saved-secret"), nil, 0o600); err != nil {
				t.Fatal(err)
			}

			typed, want := "source "+library+"; source <(oncelog completion bash)\n", ""
			for _, line := range lines {
				start, _, _ := strings.Cut(line, "|")
				typed += "oncelog " + start + "\t\x01echo >>lines \n" // Ctrl-A goes to the start, so that the line is only printed
				want += "oncelog " + strings.NewReplacer("|", "", "'", "").Replace(line) + "\n"
			}

			bash := exec.CommandContext(t.Context(), "bash", "--norc", "-i")
			bash.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "TERM=dumb", "INPUTRC=" + os.DevNull}
			bash.Dir, bash.Stdin, bash.SysProcAttr = home, typedOnTerminal(t, typed+"exit"), &syscall.SysProcAttr{Setsid: true}

			screen, err := bash.CombinedOutput()
			if got, _ := os.ReadFile(filepath.Join(home, "lines")); err != nil || string(got) != want {
				t.Errorf("%v; completed to\n%swant\n%s\n%s", err, got, want, screen)
			}
		})
	}
}
