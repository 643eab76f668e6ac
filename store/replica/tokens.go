package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/rogpeppe/go-internal/robustio"

	"github.com/oncelog/oncelog/store/journal"
	"github.com/oncelog/oncelog/store/textfile"
)

// An accessTokenFile is the path of the file with the access tokens. An empty path disables the replication of
// tokens.
type accessTokenFile string

// read returns the contents of the token file, or nil if there is no file. It rejects invalid JSON, because
// replicating a half-written file would overwrite the valid tokens on all other servers.
func (f accessTokenFile) read() ([]byte, error) {
	if f == "" {
		return nil, nil
	}
	content, err := textfile.Read(string(f))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err == nil && !json.Valid(content):
		return nil, fmt.Errorf("%s is not valid JSON", f)
	}
	return content, err
}

// write replaces the token file atomically and durably. It ignores empty content, because losing the file would
// turn authentication off.
func (f accessTokenFile) write(content []byte) error {
	if f == "" || len(content) == 0 {
		return nil
	}

	path, err := filepath.EvalSymlinks(string(f))
	if err != nil {
		path = string(f)
	}
	// The storage engine deletes leftover files with this name pattern.
	next, err := os.CreateTemp(filepath.Dir(path), "incomplete-*.tmp")
	if err != nil {
		return fmt.Errorf("save the tokens: %w", err)
	}
	defer os.Remove(next.Name()) //nolint:errcheck // the temporary file no longer exists after a successful rename

	_, err = next.Write(content)
	if err := errors.Join(err, next.Sync(), next.Close()); err != nil {
		return fmt.Errorf("save the tokens: %w", err)
	}

	// robustio retries, because Windows refuses a rename while the file is being read.
	if err := robustio.Rename(next.Name(), path); err != nil {
		return fmt.Errorf("save the tokens: %w", err)
	}
	return journal.SyncDir(filepath.Dir(path))
}

// writeIfMissing creates the token file, but leaves an existing one unchanged.
func (f accessTokenFile) writeIfMissing(content []byte) error {
	if _, err := os.Stat(string(f)); !errors.Is(err, fs.ErrNotExist) {
		return nil // the file exists, or has a problem that is reported when it is read
	}
	return f.write(content)
}
