package endtoend

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
)

// The tests in this file run the commands of docs/deploy.md, with shell functions in place of systemctl and docker.

// deployRecipe returns the first block of docs/deploy.md that contains text.
func deployRecipe(t *testing.T, text string) string {
	t.Helper()
	for _, block := range captures("(?s)^```\\w+\n(.*?)^```$", testkit.Pages(t)["deploy"]) {
		if strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("deploy.md has no block with %q", text)
	return ""
}

// runRecipe runs commands as an interactive shell does, which continues after a failure, and returns their output.
func (w *walkthrough) runRecipe(commands string) string {
	needOpenSSLIfUsed(w.t, commands)
	cmd := exec.CommandContext(w.t.Context(), "bash", "-c", strings.NewReplacer(w.replacements...).Replace(commands))
	cmd.Dir, cmd.Env = w.dir, w.env
	out, _ := cmd.CombinedOutput() // the tests look at what the commands have done
	return string(out)
}

func (w *walkthrough) hasFile(name string) bool {
	_, err := os.Stat(filepath.Join(w.dir, name))
	return err == nil
}

// systemctlWithABusyMount behaves like systemd while a shell is in the service's directory. Stopping the service then
// succeeds, although its mount stays unless it has LazyUnmount.
const systemctlWithABusyMount = `systemctl() {
	case $* in
	"stop "*.mount) grep -qx LazyUnmount=yes "units/$2" ;;
	"start oncelog") touch started ;;
	esac
}
`

// A service that started on a mount of the old directory would lose its new records at the next restart.
func TestSystemdRecipesNeverServeTheOldStore(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	backup, unit := g.oncelog("backup", "-"), deployRecipe(t, "[Mount]")
	g.stop()

	for _, c := range []struct {
		name, unit, data string
		wantRestored     bool
	}{
		{"no mount", "", "oncelog", true},
		{"the guide's mount", unit, "disk/oncelog", true},
		{"a mount without LazyUnmount", strings.Replace(unit, "LazyUnmount=yes\n", "", 1), "disk/oncelog", false},
	} {
		for _, command := range []string{"oncelog restore monday.db", "oncelog restore --damaged"} {
			t.Run(c.name+"/"+command, func(t *testing.T) {
				w := newWalkthrough(t, "deploy")
				w.replacements = []string{"/etc/systemd/system/", "units/", "/var/lib/", "", "/mnt/", ""}
				w.writeFile(c.data+"/oncelog.db", backup)
				w.writeFile("monday.db", backup)
				w.writeFile("secrets/access.json", "{}")
				if c.unit != "" {
					w.writeFile("units/var-lib-oncelog.mount", strings.ReplaceAll(c.unit, "/mnt/", ""))
				}

				out := w.runRecipe(systemctlWithABusyMount + deployRecipe(t, command))

				isReplaced, isStarted := w.hasFile(c.data+".~1~"), w.hasFile("started")
				if isReplaced != c.wantRestored || isStarted != c.wantRestored {
					t.Errorf("store replaced: %t, service started: %t; want %t for both\n%s",
						isReplaced, isStarted, c.wantRestored, out)
				}
			})
		}
	}
}

// With DynamicUser, /var/lib/oncelog would be a link, and a copy of it would have no data.
func TestSystemdUnitHasTheUserThatTheGuideCreates(t *testing.T) {
	t.Parallel()
	unit := deployFile(t, "oncelog.service")
	user, created := captures(`^User=(.*)`, unit), captures(`^u (\S+)`, deployFile(t, "oncelog.sysusers"))

	if len(user) != 1 || !slices.Equal(user, created) || len(captures(`^(DynamicUser)=`, unit)) > 0 {
		t.Errorf("the unit has the user %q, and %q is created; want one fixed user", user, created)
	}
	if recipe := deployRecipe(t, "enable --now oncelog"); !strings.Contains(recipe, "deploy/oncelog.sysusers") {
		t.Errorf("the installation does not create the user:\n%s", recipe)
	}
}

// docker exec can succeed although it has lost a part of the output.
func TestDockerBackupIsKeptOnlyIfItIsComplete(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	for backup, wantKept := range map[string]bool{
		"oncelog backup -":                true,
		"oncelog backup - | head -c -100": false,
		"true":                            false,
	} {
		w := newWalkthrough(t, "deploy")
		w.useServer(g)
		w.writeFile("token", "")

		out := w.runRecipe(`docker() { if [ $1 = exec ]; then ` + backup + "; fi; }\n" + deployRecipe(t, "monday.part"))

		if isKept := w.hasFile("monday.db"); isKept != wantKept || strings.Contains(out, "monday.part: OK") != wantKept {
			t.Errorf("with the output of %q, the backup is kept: %t, want %t\n%s", backup, isKept, wantKept, out)
		}
	}
}

func TestDockerRestorePassesHiddenFiles(t *testing.T) {
	t.Parallel()
	w := newWalkthrough(t, "deploy")
	w.replacements = []string{"; sync", ""} // it would wait for the files of all other tests
	w.writeFile("oncelog.db", "old")
	for _, name := range []string{"oncelog.db", "access.json", ".DS_Store", ".git/HEAD"} {
		w.writeFile("new/"+name, "restored")
	}

	const docker = `docker() { if [ $1 = run ]; then sh -ec "${@: -1}"; else touch started; fi; }` + "\n"
	out := w.runRecipe(docker + deployRecipe(t, "ls new/oncelog.db"))

	got := w.run("cat oncelog.db access.json old-*/oncelog.db")
	if got != "restoredrestoredold" || !w.hasFile("started") || w.hasFile("new") {
		t.Errorf("the files contain %q, want the restored ones in place, the old store kept, and a start\n%s", got, out)
	}
}

// Podman writes a container's output to the system's journal by default.
func TestFirstTokenOfAContainerIsNotLogged(t *testing.T) {
	t.Parallel()
	for _, text := range []string{testkit.Pages(t)["deploy"], deployFile(t, "Containerfile")} {
		commands := captures(`((?:docker|podman) run .* token create)`, text)
		if len(commands) != 1 || !strings.Contains(commands[0], "--log-driver none") {
			t.Errorf("got %q, want one command with --log-driver none", commands)
		}
	}
}
