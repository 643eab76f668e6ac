package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// isOnUnreliableFileSystem reports whether a directory is on a network or user-space file system, which can grant an
// exclusive lock twice. The directory need not exist yet.
func isOnUnreliableFileSystem(dir string) bool { return isNonLocal(nearestExistingPath(dir)) }

// nearestExistingPath returns path if it exists, and otherwise its closest existing ancestor.
func nearestExistingPath(path string) string {
	for {
		parent := filepath.Dir(path)
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || parent == path {
			return path
		}
		path = parent
	}
}
