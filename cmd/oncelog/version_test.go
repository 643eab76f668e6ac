package main

import (
	"os"
	"regexp"
	"testing"
)

func TestReleaseMatchesChangelog(t *testing.T) {
	t.Parallel()
	for file, prefix := range map[string]string{
		"docs/CHANGELOG.md": "\n## ",
		"openapi/clients/python/src/oncelog/__init__.py": `__version__ = "`,
		"openapi/clients/typescript/package.json":        `"version": "`,
		"openapi/clients/typescript/package-lock.json":   `"version": "`,
	} {
		text, err := os.ReadFile("../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		if got := regexp.MustCompile(prefix + `\d+\.\d+`).Find(text); string(got) != prefix+currentRelease {
			t.Errorf("%s has %q, want %s, which is currentRelease in version.go", file, got, currentRelease)
		}
	}
}

func TestEveryBuildNamesItsRelease(t *testing.T) {
	t.Parallel()
	const release, commit = "v" + currentRelease, "20260102030405-0123456789ab"
	for _, c := range []struct{ module, want string }{
		{"", release + ".0-devel"},
		{"(devel)", release + ".0-devel"},
		{"v0.0.0-" + commit, release + ".0-devel." + commit},
		{"v0.15.1-0." + commit + "+dirty", release + ".0-devel." + commit + "+dirty"},
		{release + ".3-0." + commit, release + ".3-0." + commit},
		{release + ".0-rc1", release + ".0-rc1"},
		{release + ".2", release + ".2"},
	} {
		if got := programVersion(c.module); got != c.want {
			t.Errorf("programVersion(%q) = %q, want %q", c.module, got, c.want)
		}
	}
}
