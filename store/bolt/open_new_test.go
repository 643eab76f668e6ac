package bolt_test

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/bolt"
)

func TestOnlyANewStoreIsLoggedWithItsAbsolutePath(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	path, _ := json.Marshal(filepath.Join(dir, "data"))

	for start, isNew := range []bool{true, false} {
		var log bytes.Buffer
		s, err := bolt.Open("data", bolt.Options{Logger: slog.New(slog.NewJSONHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}

		line := `new, empty store, because the data directory had none","data":` + string(path)
		if got := strings.Contains(log.String(), line); got != isNew {
			t.Errorf("start %d: the log has %q = %t, want %t:\n%s", start, line, got, isNew, &log)
		}
	}
}
