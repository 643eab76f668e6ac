package host

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
)

// WarnOfUnreliableLocks logs a warning if a data directory is on a network or user-space file system. Those can grant
// an exclusive lock twice, and two servers would then overwrite each other's records. The directory need not exist yet.
func WarnOfUnreliableLocks(ctx context.Context, log *slog.Logger, dir string) {
	if name := nonLocalFileSystemName(nearestExistingPath(dir)); name != "" {
		log.WarnContext(ctx,
			"file locks may not work on the data directory's file system, so a second server could start on it and destroy records; use a local disk, or a named volume in Docker",
			slog.String("data", dir), slog.String("filesystem", name))
	}
}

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
