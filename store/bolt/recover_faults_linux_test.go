package bolt_test

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

// laterJournalPage is the offset of a page of the write-ahead log that the replay reads, but opening the file does not.
const laterJournalPage = 100 * 4096

// An error of the disk does not show that the write-ahead log is damaged, unless it hides a part that the replay needs.
func TestDiskErrorsThatPreventOpening(t *testing.T) {
	for name, c := range map[string]struct {
		isKilled                  bool
		page                      int64
		errno                     syscall.Errno
		want                      error
		wantsRepair, wantsRemoval bool
	}{
		"first page, killed": {isKilled: true, errno: syscall.EIO, want: syscall.EIO},
		"first page, closed": {errno: syscall.EIO, want: syscall.EIO},
		"later page, closed": {page: laterJournalPage, errno: syscall.EIO, want: syscall.EIO, wantsRemoval: true},
		"file gone during the replay": {
			isKilled: true, page: laterJournalPage, errno: syscall.ENOENT, want: bolt.ErrApart, wantsRepair: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFaultRig(t, bolt.Options{})
			r.mustAppend(plain(r.createTopic("t", nil), 1))
			if c.isKilled {
				r.crash()
			} else {
				r.close()
			}

			r.fs.Inject(faultfs.Fault{Kind: faultfs.Read, Path: "data/journal.0", From: c.page, To: c.page + 1, Errno: c.errno})
			s, err := bolt.Open(r.dir, r.opts)
			if err == nil {
				_ = s.Close()
				t.Fatalf("Open succeeded, want %v", c.want)
			}

			advisesRepair := errors.Is(err, bolt.ErrNeedsRepair)
			advisesRemoval := strings.Contains(err.Error(), removeJournalAdvice)
			if !errors.Is(err, c.want) || advisesRepair != c.wantsRepair || advisesRemoval != c.wantsRemoval {
				t.Errorf("Open = %v; it advises a repair: %t, and removing the journal: %t; want %v, %t and %t",
					err, advisesRepair, advisesRemoval, c.want, c.wantsRepair, c.wantsRemoval)
			}

			r.fs.Inject()
			r.open()
			r.expect()
		})
	}
}

// After these errors, a killed store opens and accepts no writes. Its partitions go out of service only if the replay
// may have missed records.
func TestDiskErrorsThatStopWritesAtStart(t *testing.T) {
	for name, c := range map[string]struct {
		fault            faultfs.Fault
		wantOutOfService int64
	}{
		"reading the journal": {
			faultfs.Fault{Kind: faultfs.Read, Path: "data/journal.0", From: laterJournalPage, To: laterJournalPage + 1}, 1,
		},
		"syncing the journal":    {faultfs.Fault{Kind: faultfs.Sync, Path: "data/journal.0"}, 0},
		"syncing the bbolt file": {faultfs.Fault{Kind: faultfs.Sync, Path: "data/oncelog.db"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFaultRig(t, bolt.Options{})
			r.mustAppend(plain(r.createTopic("t", nil), 1))
			r.crash()

			c.fault.Errno = syscall.EIO
			r.fs.Inject(c.fault)
			r.open()
			r.fs.Inject()

			if got := r.Stats().OutOfService; got != c.wantOutOfService {
				t.Errorf("%d partitions are out of service, want %d", got, c.wantOutOfService)
			}
			if _, err := r.CreateTopic(ctx, "new", 1, store.DefaultConfig()); store.CodeOf(err) != store.CodeStorageFailed {
				t.Errorf("CreateTopic = %v, want storage-failed", err)
			}
			r.expect()
			r.restart(r.closeFailed)
		})
	}
}
