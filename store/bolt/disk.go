package bolt

import (
	"math"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"go.etcd.io/bbolt"
)

// limitFileGrowth makes a write transaction fail with bbolt's ErrMaxSizeReached if the disk has no space for
// the file to grow. Only Windows needs this. There bbolt unmaps the file to grow it, and if the disk then turns
// out to be full, all later reads fail.
func limitFileGrowth(tx *bbolt.Tx) {
	if runtime.GOOS != "windows" {
		return
	}
	db := tx.DB()
	db.MaxSize = 0
	free := diskFree(filepath.Dir(db.Path()))
	if info, err := os.Stat(db.Path()); err == nil && free >= 0 {
		db.MaxSize = int(min(info.Size()+free, math.MaxInt))
	}
}

// growthMargin is a generous estimate of how many bytes one write transaction can add to the bbolt file.
const growthMargin = 2 * maxPendingBytes

// nextWriteMayResizeMmap reports whether the next write transaction may outgrow bbolt's memory map. It checks
// only on Windows, where the map is just as large as the file. Other 64-bit systems reserve a huge map at
// startup.
func (s *Store) nextWriteMayResizeMmap() bool {
	if runtime.GOOS != "windows" {
		return false
	}
	info, err := os.Stat(filepath.Join(s.path, fileName))
	return err == nil && info.Size()-s.stats.fileBytes.Load() < growthMargin
}

// lockForMmapResize waits until no backup is copying the bbolt file, and returns with s.remapMu locked. To
// resize its memory map, bbolt blocks new read transactions until the open ones have ended. A resize during a
// backup's long transaction would therefore stall all reads.
func (s *Store) lockForMmapResize() {
	if s.remapMu.TryLock() {
		return
	}
	s.waitingForBackup.Store(true)
	defer s.waitingForBackup.Store(false)
	s.remapMu.Lock()
	if since := s.checkpointWriteStart.Load(); since != 0 { // restart the slow-disk timer, which must not count the wait for the backup
		s.checkpointWriteStart.CompareAndSwap(since, time.Now().UnixNano())
	}
}

// runBackupReadTx runs a backup's long read transaction while holding s.remapMu, so that no write tries to remap
// the bbolt file in the meantime.
func (s *Store) runBackupReadTx(fn func(tx *bbolt.Tx) error) error {
	s.remapMu.Lock()
	defer s.remapMu.Unlock()
	return s.view(fn)
}
