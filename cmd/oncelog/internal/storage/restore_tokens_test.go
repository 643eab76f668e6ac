package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
)

func TestRestoreRemindsOfTokensInTheOldDirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("ONCELOG_DATA", "emptied")
	for file := range strings.FieldsSeq(`old/oncelog.db old/access.json old/tokens.json old/etc/access.json
		damaged/journal.1 damaged/access.json emptied/access.json secrets/access.json new/copied.json`) {
		must(t, os.MkdirAll(filepath.Dir(file), 0o700))
		must(t, os.WriteFile(file, nil, 0o600))
	}
	for link, target := range map[string]string{
		"secrets/inward.json": "../old/access.json",
		"old/outward.json":    "../secrets/access.json",
		"secrets/link.json":   "access.json",
		"linked":              "old",
	} {
		if err := os.Symlink(target, link); err != nil {
			t.Skip(err)
		}
	}

	for accessFile, wantCopied := range map[string]string{
		"old/access.json":     "access.json",
		"old/tokens.json":     "tokens.json",
		"old/etc/access.json": filepath.Join("etc", "access.json"),
		"damaged/access.json": "access.json",
		"emptied/access.json": "access.json",
		"linked/access.json":  "access.json",
		"secrets/inward.json": "access.json",
		"old/outward.json":    "outward.json",
		"old/copied.json":     "",
		"secrets/access.json": "",
		"secrets/link.json":   "",
	} {
		var said strings.Builder
		c := RestoreCmd{Dir: "new", tokens: locateTokens(accessFile, "new")}
		c.warnIfTokensAreMissing(cli.NewStdio(nil, &said, &said), c.Dir)

		_, advice, _ := strings.Cut(said.String(), "copy its ")
		if copied, _, _ := strings.Cut(advice, " "); copied != wantCopied {
			t.Errorf("with %s, restore said %q, want it to ask for %q", accessFile, &said, wantCopied)
		}
	}
}

func TestRestoreNamesAMissingTokenFile(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.Mkdir("oncelog-data", 0o700))

	for i, accessFile := range []string{
		"lost/tokens.json", "oncelog-data/tokens.json", "NEW/tokens.json", "NEW/access.json",
	} {
		var said strings.Builder
		c := RestoreCmd{Dir: fmt.Sprint("new", i)}
		accessFile = strings.Replace(accessFile, "NEW", c.Dir, 1)
		c.tokens = locateTokens(accessFile, c.Dir)

		// A restore from a data directory copies this file.
		must(t, os.Mkdir(c.Dir, 0o700))
		must(t, os.WriteFile(filepath.Join(c.Dir, "access.json"), nil, 0o600))
		c.warnIfTokensAreMissing(cli.NewStdio(nil, &said, &said), c.Dir)

		warning := accessFile + ", which does not exist, so the server would not start"
		switch isRestored := exists(accessFile); {
		case isRestored && said.Len() > 0:
			t.Errorf("with %s, restore said %q, want nothing", accessFile, &said)
		case !isRestored && !strings.Contains(said.String(), warning):
			t.Errorf("with %s, restore said %q, want %q", accessFile, &said, warning)
		}
	}
}
