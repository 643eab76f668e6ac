package host

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// Root must not trust a file in /tmp, because its owner could swap it for a link between the check and its use.
func TestRootTrustsNoFileInTmp(t *testing.T) {
	testenv.NeedRoot(t)

	tmp := t.TempDir()
	file := filepath.Join(tmp, "backup")
	if err := errors.Join(os.Chmod(tmp, os.ModeSticky|0o777), os.WriteFile(file, nil, 0o600),
		os.Chown(file, 54321, 54321)); err != nil {
		t.Fatal(err)
	}

	if dir, _, err := splitAtUntrustedDir(file); dir != tmp || err != nil {
		t.Errorf("splitAtUntrustedDir = %q, %v; want %q", dir, err, tmp)
	}
}
