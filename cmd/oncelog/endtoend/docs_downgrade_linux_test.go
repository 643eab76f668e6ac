package endtoend

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// As docs/upgrade.md says, the last release opens this one's directory without a restore if their formats are the same.
func TestDowngradeWithinAFormatLosesNothing(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	releases := captures(`^([0-9a-f]+ \d+) `, string(mustReadFile(t, "../../../.ci/releases")))
	commit, format, _ := strings.Cut(releases[len(releases)-1], " ")
	current := captures(`^This manual describes .*FORMAT\.md\) (\d+)\.`, testkit.Pages(t)["upgrade"])[0]
	if format != current {
		t.Skipf("the last release has format %s, and this one %s", format, current)
	}
	older := buildRelease(t, commit)

	for name, stop := range map[string]func(*serverProcess){
		"stopped": (*serverProcess).stop,
		"killed":  (*serverProcess).kill,
	} {
		t.Run(name, func(t *testing.T) {
			// Releases before 0.26 cannot read a token that uses the topic's keys.
			g := newUnstartedServer(t)
			g.startWithToken(g.createToken("--scope", "admin", "--name", "root", "--own-keys"))
			token := writeTempFile(t, g.createToken("--scope", "produce", "--name", "importer", "--own-keys"))
			g.oncelog("source", "set", "payments", "--preset", "github", "--secret-file", writeTempFile(t, "secret"))
			deliverEvents(t, g, "1", "2")
			g.mustRunWithInput("a\nb\n", "produce", "payments", "--name", "nightly", "--token-file", token)

			stop(g)
			g.program = older
			g.start()

			awaitResponse(t, g.url+"/topics", "401 ")
			wantPaymentEvents(t, g, "1 2 a b")
			deliverEvents(t, g, "2", "3")
			g.mustRunWithInput("a\nb\nc\n", "produce", "payments", "--name", "nightly", "--token-file", token)
			wantPaymentEvents(t, g, "1 2 a b 3 c")
		})
	}
}

// buildRelease builds the program of an earlier commit, and returns its path.
func buildRelease(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	archive := exec.CommandContext(t.Context(), "git", "archive", "-o", filepath.Join(dir, "source.tar"), commit)
	archive.Dir = "../../.."
	if out, err := archive.CombinedOutput(); err != nil {
		testenv.Lacks(t, "git and a clone with the commit "+commit, fmt.Errorf("%w\n%s", err, out))
	}

	const commands = "tar -xf source.tar; go build -trimpath -o oncelog ./cmd/oncelog"
	testenv.NeedPrograms(t, "sh", "tar")
	build := exec.CommandContext(t.Context(), "sh", "-ec", commands)
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building %s: %v\n%s", commit, err, out)
	}
	return filepath.Join(dir, "oncelog")
}
