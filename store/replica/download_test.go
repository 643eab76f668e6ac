package replica

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
)

func TestBrokenDownloadGoesOn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		link := brittleLink{w, new(atomic.Int64)}
		_, err := Restore(t.Context(), link, filepath.Join(t.TempDir(), "data"), time.Time{}, Options{})
		check(t, err)
		if size := len(w.content(w.names(basePrefix)[0])); size < 13<<10 || link.bytes.Load() != int64(size) {
			t.Errorf("%d bytes were read of a base with %d", link.bytes.Load(), size)
		}
	})
}
