package endtoend

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testenv"
)

func TestOverriddenConfigIsWarnedAboutWithoutItsValues(t *testing.T) {
	t.Parallel()
	const warning = "overrides a different value in the config file"
	config := writeTempFile(t, `{"cors-origin": ["https://hunter2.example"], "url": "http://hunter2.example"}`)
	g := newUnstartedServer(t, "--config", config)
	g.serverEnv = []string{"ONCELOG_CORS_ORIGIN=https://hunter3.example"}
	g.start()

	log := g.logs.tail(100)
	if strings.Count(log, warning) != 1 || !strings.Contains(log, "ONCELOG_CORS_ORIGIN") || strings.Contains(log, "hunter") {
		t.Errorf("the log is\n%s\nwant one warning with the variable's name, and no value", log)
	}

	said := wantExitWithEnv(t, []string{"ONCELOG_URL=" + g.url}, exitOK, warning+": ONCELOG_URL", "health", "--config", config)
	if strings.Contains(said, "hunter") {
		t.Errorf("the command says %q, want no value", said)
	}
}

// A container that runs with another --user may not enter its volume.
func TestForbiddenDataDirectoryIsNamedWithItsOwner(t *testing.T) {
	t.Parallel()
	testenv.NeedRoot(t)

	// The other user can reach neither the test's directories nor the binary by their paths, so it inherits both.
	parent := t.TempDir()
	volume := filepath.Join(parent, "volume")
	must(t, os.Chmod(parent, 0o755))
	must(t, os.Mkdir(volume, 0o700))
	must(t, os.Chown(volume, 65532, 65532))
	var inherited []*os.File
	for _, path := range []string{plainBinary(t), parent} {
		file, err := os.Open(path)
		must(t, err)
		t.Cleanup(func() { file.Close() })
		inherited = append(inherited, file)
	}
	const program, data = "/proc/self/fd/3", "/proc/self/fd/4/volume"

	for _, line := range []string{"serve --listen 127.0.0.1:0", "token list", "check"} {
		cmd := exec.CommandContext(t.Context(), program, strings.Fields(line)...)
		cmd.Env, cmd.ExtraFiles = []string{"ONCELOG_DATA=" + data}, inherited
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
		out, err := cmd.CombinedOutput()

		want := fmt.Sprintf("user 1000, who may not enter the directory %s, which belongs to user 65532", data)
		if err == nil || !strings.Contains(string(out), want) || strings.Contains(string(out), "access.json") {
			t.Errorf("%s ended with %v and %q, want %q and no file name", line, err, out, want)
		}
	}
}
