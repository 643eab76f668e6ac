package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPathWithATildeIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.WriteFile("config.json", []byte(`{"data": "~/store"}`), 0o600))
	literal, err := filepath.Abs("~/store")
	must(t, err)

	wantRefusal := func(line string) {
		t.Helper()
		if _, _, err := parseLine(line); err == nil || !strings.Contains(err.Error(), literal) {
			t.Errorf("%s: got the error %v, want one that names %s", line, err, literal)
		}
	}
	wantRefusal("serve --data=~/store")
	wantRefusal("serve --access-file=~/store")
	wantRefusal("serve --config config.json")
	wantRefusal("check --config config.json")
	wantRefusal("restore backup.db ~/store")

	t.Setenv("ONCELOG_DATA", "~/store")
	wantRefusal("token list")

	for _, line := range []string{"serve --data ./~/store", "consume t -k ~"} {
		if _, _, err := parseLine(line); err != nil {
			t.Errorf("%s: got the error %v, want none", line, err)
		}
	}
}
