package replica

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
)

func TestBrokenDownloadResumes(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		link := brittleLink{w, new(atomic.Int64)}
		_, err := Restore(t.Context(), link, filepath.Join(t.TempDir(), "data"), time.Time{}, Options{})
		check(t, err)

		size := len(w.content(w.names(basePrefix)[0]))
		if size < 13<<10 {
			t.Errorf("the base has %d bytes, want at least 13 KiB so that its download breaks", size)
		}
		if got := link.bytes.Load(); got != int64(size) {
			t.Errorf("downloaded %d bytes, want the base's %d", got, size)
		}
	})
}
