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

// tokenFile is the path of the file with the access tokens; "": they are not copied.
type tokenFile string

// read returns the tokens, or nil if there are none. It refuses a file that is half written, which would replace the good
// ones of all other servers.
func (f tokenFile) read() ([]byte, error) {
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

// write replaces the file in one durable step. Without content it does nothing: losing the file would let everybody in.
func (f tokenFile) write(content []byte) error {
	if f == "" || len(content) == 0 {
		return nil
	}
	path, err := filepath.EvalSymlinks(string(f))
	if err != nil {
		path = string(f)
	}
	next, err := os.CreateTemp(filepath.Dir(path), "incomplete-*.tmp") // a name that the engine clears away
	if err != nil {
		return fmt.Errorf("save the tokens: %w", err)
	}
	defer os.Remove(next.Name()) //nolint:errcheck // it is gone if all went well
	_, err = next.Write(content)
	if err = errors.Join(err, next.Sync(), next.Close()); err == nil {
		err = robustio.Rename(next.Name(), path) // Windows refuses a rename while the server is reading the file.
	}
	if err != nil {
		return fmt.Errorf("save the tokens: %w", err)
	}
	return journal.SyncDir(filepath.Dir(path))
}

// writeIfMissing writes the file if it is missing.
func (f tokenFile) writeIfMissing(content []byte) error {
	if _, err := os.Stat(string(f)); !errors.Is(err, fs.ErrNotExist) {
		return nil // whoever reads the file reports what is wrong with it
	}
	return f.write(content)
}
