package bolt

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"golang.org/x/sync/errgroup"
)

// While a backup is reading, a write that grows the file must not block other reads or count as a slow disk. On
// Windows the write waits for the backup. On other systems it completes at once.
func TestGrowthDuringBackupBlocksNoReads(t *testing.T) {
	t.Parallel()
	s, err := Open(t.TempDir(), Options{DiskReserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	sizeBefore := s.stats.fileBytes.Load()
	grow := func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket([]byte("filler"))
		if err != nil {
			return err
		}
		return b.Put([]byte("key"), make([]byte, 4<<20))
	}
	var write errgroup.Group
	err = s.runBackupReadTx(func(*bbolt.Tx) error {
		write.Go(func() error { return s.update(grow) })
		for start := time.Now(); s.stats.fileBytes.Load() == sizeBefore; time.Sleep(time.Millisecond) {
			if s.waitingForBackup.Load() {
				s.checkpointWriteStart.Store(start.Add(-time.Hour).UnixNano()) // This simulates a checkpoint that has waited long.
				break
			}
			if time.Since(start) > 30*time.Second {
				return errors.New("the write is waiting inside bbolt, where it blocks all reads")
			}
		}
		return errors.Join(s.Ready(), s.view(func(*bbolt.Tx) error { return nil }))
	})
	if err := errors.Join(err, write.Wait()); err != nil {
		t.Fatal(err)
	}
	if since := s.checkpointWriteStart.Load(); since != 0 && time.Since(time.Unix(0, since)) >= time.Hour {
		t.Error("the wait for the backup counts as a wait for the disk")
	}
}
