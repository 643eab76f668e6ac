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

// pausedLease returns the lease of a process that has stopped renewing it.
func pausedLease(t *testing.T, dir string) *directoryLease {
	t.Helper()
	paused := &directoryLease{dir: dir, name: "oncelog-paused.lease", isPermanent: true}
	if err := paused.renew(); err != nil {
		t.Fatal(err)
	}
	return paused
}

// losesLease lets a paused process continue for a while.
func losesLease(l *directoryLease) (isLost bool) {
	stop := make(chan struct{})
	time.AfterFunc(4*leaseInterval, func() { close(stop) })
	l.keep(stop, func(error) { isLost = true })
	return isLost
}

func createStore(t *testing.T, dir string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, storeFileName), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func mustRemove(t *testing.T, path string) {
	t.Helper()
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
}

func TestPausedProcessLosesItsLease(t *testing.T) {
	for _, hasUnreliableLocks := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			paused := pausedLease(t, dir)

			defer mustLease(t, dir, hasUnreliableLocks)()
			time.Sleep(time.Minute)
			wantFileCount(t, dir, 1)

			if !losesLease(paused) {
				t.Error("the paused process continues beside its successor")
			}
		})
	}
}

func TestPausedProcessNoticesASuccessorThatHasStopped(t *testing.T) {
	for _, clockStoodStill := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			createStore(t, dir)
			paused := pausedLease(t, dir)

			mustLease(t, dir, true)()
			if clockStoodStill {
				paused.renewedAt = time.Now()
			}

			// The process may have been paused just before it renews its file.
			if err := paused.renew(); err == nil {
				t.Error("the lease file was created again")
			}
			if !losesLease(paused) {
				t.Error("the paused process continues on a store that its successor has changed")
			}
		})
	}
}

func TestPauseWithoutASuccessorKeepsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		createStore(t, dir)
		paused := pausedLease(t, dir)

		time.Sleep(time.Minute)
		if losesLease(paused) {
			t.Error("the lease is lost")
		}
	})
}

// A server whose files were deleted has the last copy of its records, and must keep running.
func TestDeletedDirectoryDoesNotEndTheLease(t *testing.T) {
	for name, deleteFiles := range map[string]func(t *testing.T, dir, lease string){
		"the directory": func(t *testing.T, dir, _ string) { mustRemove(t, dir) },
		"the lease file a moment before the store": func(t *testing.T, dir, lease string) {
			mustRemove(t, lease)
			time.Sleep(leaseInterval)
			mustRemove(t, filepath.Join(dir, storeFileName))
		},
		"the directory, and a backup is restored there": func(t *testing.T, dir, _ string) {
			mustRemove(t, dir)
			time.Sleep(time.Minute)
			createStore(t, dir)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := filepath.Join(t.TempDir(), "data")
				createStore(t, dir)
				defer mustLease(t, dir, true)()
				time.Sleep(leaseInterval / 2)

				leases, err := filepath.Glob(filepath.Join(dir, "*"+leaseSuffix))
				if err != nil || len(leases) != 1 {
					t.Fatalf("got the lease files %v, %v; want one", leases, err)
				}

				deleteFiles(t, dir, leases[0])
				time.Sleep(time.Minute)
			})
		})
	}
}
