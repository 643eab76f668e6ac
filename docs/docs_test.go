package docs_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// TestNamedTestsExist: each claim, fault and threat names a test, and all tests that are named exist.
func TestNamedTestsExist(t *testing.T) {
	tests := testFunctions(t)
	name := regexp.MustCompile("`(?:([a-z/]+)\\.)?((?:Test|Fuzz)[A-Z]\\w*)`")
	// The value is the package of a test that is named without one.
	for page, home := range map[string]string{"claims.md": "", "go-client.md": "producer", "threats.md": "server/access"} {
		lines := strings.Split(read(t, "internals/"+page), "\n")
		for n, line := range lines {
			named := name.FindAllStringSubmatch(line, -1)
			for _, m := range named {
				if m[1] == "" {
					m[1] = home
				}
				if !tests[m[1]+"."+m[2]] {
					t.Errorf("%s:%d: there is no test %s in %q", page, n+1, m[2], m[1])
				}
			}
			isRow := strings.HasPrefix(line, "| ") && !strings.HasPrefix(lines[n+1], "|---")
			if isRow && named == nil {
				t.Errorf("%s:%d names no test: %s", page, n+1, line)
			}
		}
	}
}

// TestScenariosAreListed: go-client.md has every numbered scenario of the Go client's tests.
func TestScenariosAreListed(t *testing.T) {
	faults := read(t, "internals/go-client.md")
	scenario := regexp.MustCompile(`^producer\.(TestC\d\d.*)`)
	for test := range testFunctions(t) {
		if m := scenario.FindStringSubmatch(test); m != nil && !strings.Contains(faults, "`"+m[1]+"`") {
			t.Errorf("go-client.md lacks %s", m[1])
		}
	}
}

// TestPackagesAreListedOrMarked: a package that other modules can import is either in the Go guide's list, or calls
// itself an implementation detail.
func TestPackagesAreListedOrMarked(t *testing.T) {
	_, list, _ := strings.Cut(read(t, "go.md"), "\n## Packages\n")
	list, _, _ = strings.Cut(list, "\n## ")

	isMarked := map[string]bool{}
	isProgram := regexp.MustCompile(`(?m)^package main$`).MatchString
	walkGoFiles(t, func(file, source string) {
		isLibrary := !strings.HasPrefix(file, "cmd/") && !isProgram(source)
		if isLibrary && !strings.HasSuffix(file, "_test.go") && !strings.Contains(file, "/internal/") {
			isMarked[path.Dir(file)] = isMarked[path.Dir(file)] || strings.Contains(source, "an implementation detail of oncelog")
		}
	})

	for name, marked := range isMarked {
		if listed := strings.Contains(list, "`"+name+"`"); listed == marked {
			t.Errorf("%s: listed in go.md: %t, an implementation detail: %t, want exactly one", name, listed, marked)
		}
	}
}

// TestNoLinksToUnpublishedRepository checks that no tracked file uses the Go module's path as an address to
// visit or install from. The project is not published there, so a user would find nothing, or a stranger's code.
func TestNoLinksToUnpublishedRepository(t *testing.T) {
	if err := exec.CommandContext(t.Context(), "git", "ls-files", "--error-unmatch", "README.md").Run(); err != nil {
		testenv.Lacks(t, "git and a clone of the repository", err)
	}
	// Import paths have none of these prefixes.
	const address = `((://|www\.|git@|pkg\.go\.dev/|go (get|install) (-u )?)github\.com[/:]|github:)oncelog/`
	matches, err := exec.CommandContext(t.Context(), "git", "-C", "..", "grep", "-InoE", address).CombinedOutput()
	if err == nil {
		t.Fatalf("use a relative link or a path in the checkout instead of:\n%s", matches)
	}
	// git grep exits with 1 if nothing matches.
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
		t.Fatalf("git grep: %v\n%s", err, matches)
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// testFunctions lists the tests and fuzz targets of the module as folder.Name.
func testFunctions(t *testing.T) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	function := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w*)\(`)
	walkGoFiles(t, func(file, source string) {
		if !strings.HasSuffix(file, "_test.go") {
			return
		}
		for _, m := range function.FindAllStringSubmatch(source, -1) {
			found[path.Dir(file)+"."+m[1]] = true
		}
	})
	return found
}

// walkGoFiles calls visit with the path and the content of each Go file in the repository.
func walkGoFiles(t *testing.T, visit func(file, source string)) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(".."), ".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == ".git" || d.Name() == "node_modules"):
			return fs.SkipDir
		case strings.HasSuffix(file, ".go"):
			visit(file, read(t, "../"+file))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
