// Package testenv decides which tests run on this machine. It skips those that lack a program or a privilege, and
// leaves the slow ones to the gate.
//
// In CI, such a skip would hide that a test never runs. So .ci/run sets two variables there, which turn it into a
// failure: ONCELOG_REQUIRE_PROGRAMS for programs, and ONCELOG_REQUIRE_MOUNTS for root and FUSE.
//
// This package is an implementation detail of oncelog's own tests. It is public only because tests in all top-level
// directories import it.
package testenv

import (
	"os"
	"os/exec"
	"testing"
)

const (
	requireProgramsEnvVar = "ONCELOG_REQUIRE_PROGRAMS"
	requireMountsEnvVar   = "ONCELOG_REQUIRE_MOUNTS"
)

// Lacks ends a test that cannot run without what, because of cause.
func Lacks(tb testing.TB, what string, cause error) {
	tb.Helper()
	skipOrFail(tb, requireProgramsEnvVar, what+": "+cause.Error())
}

// NeedPrograms ends the test unless all of the programs are installed.
func NeedPrograms(tb testing.TB, names ...string) {
	tb.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			Lacks(tb, name, err)
		}
	}
}

// NeedVersion ends the test unless a command succeeds. Choose one that fails if the program is too old, and name the
// oldest suitable version in what.
func NeedVersion(tb testing.TB, what, program string, args ...string) {
	tb.Helper()
	if err := exec.CommandContext(tb.Context(), program, args...).Run(); err != nil {
		Lacks(tb, what, err)
	}
}

// FindNode returns the command for a Node.js that the TypeScript client supports, or ends the test.
func FindNode(tb testing.TB) string {
	tb.Helper()
	NeedVersion(tb, "Node.js 26 or newer", "node", "-e", "process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)")
	return "node"
}

// FindChromium returns the path of a browser, or ends the test.
func FindChromium(tb testing.TB) string {
	tb.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}

	Lacks(tb, "Chromium", exec.ErrNotFound)
	return ""
}

// NeedRoot ends the test unless it runs as root.
func NeedRoot(tb testing.TB) {
	tb.Helper()
	if os.Geteuid() != 0 {
		skipOrFail(tb, requireMountsEnvVar, "root")
	}
}

// NeedMount ends the test if err, the result of mounting a file system, is not nil.
func NeedMount(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		skipOrFail(tb, requireMountsEnvVar, "to mount a file system: "+err.Error())
	}
}

func skipOrFail(tb testing.TB, requiredBy, need string) {
	tb.Helper()
	if os.Getenv(requiredBy) != "" {
		tb.Fatalf("%s is set, and this test needs %s", requiredBy, need)
	}
	tb.Skipf("this test needs %s", need)
}
