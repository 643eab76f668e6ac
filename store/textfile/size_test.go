package textfile_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/textfile"
)

func TestLargeFileIsRefusedUnread(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup")
	if err := errors.Join(os.WriteFile(path, []byte("text"), 0o600), os.Truncate(path, 300<<20)); err != nil {
		t.Fatal(err)
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := textfile.ReadSecret(path)
	runtime.ReadMemStats(&after)

	if !errors.Is(err, textfile.ErrTooLarge) || !strings.Contains(err.Error(), path) {
		t.Errorf("got the error %v, want ErrTooLarge with the path", err)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 1<<20 {
		t.Errorf("the refusal allocated %d bytes, want at most 1 MiB", allocated)
	}
}

// An endlessReader counts the bytes that it has returned.
type endlessReader struct{ count int }

func (r *endlessReader) Read(p []byte) (int, error) {
	r.count += len(p)
	return len(p), nil
}

func TestEndlessInputIsRefused(t *testing.T) {
	var input endlessReader
	if _, err := textfile.ReadAll(&input); !errors.Is(err, textfile.ErrTooLarge) || input.count > 65<<20 {
		t.Errorf("got the error %v after %d bytes, want ErrTooLarge after 64 MiB", err, input.count)
	}
}
