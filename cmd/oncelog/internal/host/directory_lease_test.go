package host

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func mustLease(t *testing.T, dir string, hasUnreliableLocks bool) (release func()) {
	t.Helper()
	release, err := leaseDirectory(t.Context(), dir, hasUnreliableLocks, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	return release
}

func wantFileCount(t *testing.T, dir string, want int) {
	t.Helper()
	if files, err := os.ReadDir(dir); err != nil || len(files) != want {
		t.Errorf("the directory has %v, %v; want %d files", files, err, want)
	}
}

func TestLeaseKeepsASecondProcessOut(t *testing.T) {
	for name, unreliable := range map[string]struct{ first, second bool }{
		"both on a shared folder":   {true, true},
		"the second is on the host": {true, false},
		"the first is on the host":  {false, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				release := mustLease(t, dir, unreliable.first)
				time.Sleep(time.Minute + time.Millisecond)

				for range 2 {
					if _, err := leaseDirectory(t.Context(), dir, unreliable.second, nil); !errors.Is(err, ErrLeased) {
						t.Fatalf("the second lease got %v, want ErrLeased", err)
					}
				}

				release()
				mustLease(t, dir, unreliable.second)()
				wantFileCount(t, dir, 0)
			})
		})
	}
}

func TestLeaseOnALocalDiskNeitherWaitsNorWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, start := t.TempDir(), time.Now()
		defer mustLease(t, dir, false)()
		if waited := time.Since(start); waited > 0 {
			t.Errorf("waited for %v", waited)
		}

		time.Sleep(time.Minute)
		wantFileCount(t, dir, 0)
	})
}

func TestPausedProcessLosesItsLease(t *testing.T) {
	for _, hasUnreliableLocks := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			paused := &directoryLease{dir: dir, name: "oncelog-paused.lease", isPermanent: true}
			if err := paused.renew(); err != nil {
				t.Fatal(err)
			}

			defer mustLease(t, dir, hasUnreliableLocks)()
			time.Sleep(time.Minute)
			wantFileCount(t, dir, 1)

			var lost error
			stop := make(chan struct{})
			time.AfterFunc(2*leaseInterval, func() { close(stop) })
			paused.keep(stop, func(err error) { lost = err })
			if lost == nil {
				t.Error("the paused process continues beside its successor")
			}
		})
	}
}

// A server whose files were deleted has the last copy of its records, and must keep running.
func TestDeletedDirectoryDoesNotEndTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "data")
		defer mustLease(t, dir, true)()

		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
	})
}
