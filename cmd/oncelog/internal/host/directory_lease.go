package host

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Network and user-space file systems can grant the store's file lock to two processes, which would overwrite each
// other's records. On those, a process therefore also keeps rewriting a lease file of its own in the data directory.
// Before it begins, it watches for the lease files of others. One that changes has a live owner, and one that does not
// was left by a crash. No clocks are compared, because the processes may be on different machines.
//
// The same directory can be local for one process, as the source of a bind mount is for Docker's host. That process
// normally writes no lease file and does not wait. It only lists the directory, and writes its file while it sees
// another's.

const (
	leasePrefix, leaseSuffix = "oncelog-", ".lease"
	storeFileName            = "oncelog.db"
	// leaseInterval is how often a process renews its lease file and looks for others.
	leaseInterval = 500 * time.Millisecond
	// leaseAnswerTime is how long a new process waits for the lease file of one for which the directory is local.
	leaseAnswerTime = 3 * leaseInterval
	// leaseExpiry is how long a lease file must stay unchanged before its owner counts as dead.
	leaseExpiry = 10 * leaseInterval
)

// ErrLeased means that another process is using a data directory.
var ErrLeased = errors.New("in use by another oncelog process, which keeps renewing its lease file there; " +
	"stop that process first, which may be in a container or on another machine")

// A directoryLease is one process's claim on a data directory.
type directoryLease struct {
	dir, name string
	// isPermanent says that the lease file is kept even while there is no other. That is also needed on a local file
	// system once another's lease has expired, because its owner may only be paused, and must find a successor.
	isPermanent bool
	renewals    uint64    // 0 while the lease file does not exist
	renewedAt   time.Time // by the wall clock, which also counts the time that the machine was asleep
}

// LeaseDirectory keeps other processes out of a data directory where file locks cannot, until release is called. It
// fails with [ErrLeased] if another process is there already. The directory need not exist yet.
//
// A process that is paused for several seconds can lose its lease. onLost is then called, and must stop all writes at
// once, even those of a clean shutdown.
func LeaseDirectory(ctx context.Context, dir string, onLost func(error)) (release func(), err error) {
	return leaseDirectory(ctx, dir, isOnUnreliableFileSystem(dir), onLost)
}

func leaseDirectory(ctx context.Context, dir string, hasUnreliableLocks bool, onLost func(error)) (func(), error) {
	l := &directoryLease{dir: dir, name: leasePrefix + rand.Text() + leaseSuffix, isPermanent: hasUnreliableLocks}
	if err := l.acquire(ctx); err != nil {
		l.removeFile()
		return nil, fmt.Errorf("data directory %s: %w", dir, err)
	}

	// The lease must outlast ctx, because a server still writes while it shuts down.
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		l.keep(stop, onLost)
	}()

	return func() {
		close(stop)
		<-stopped
		l.removeFile()
	}, nil
}

// acquire waits until no other process can be using the directory, and deletes the lease files of dead ones.
func (l *directoryLease) acquire(ctx context.Context) error {
	var wait time.Duration
	if l.isPermanent {
		wait = leaseAnswerTime
		if err := os.MkdirAll(l.dir, 0o700); err != nil {
			return err
		}
	}

	seen := map[string]string{}
	for waited := time.Duration(0); ; waited += leaseInterval {
		// Write before reading, so that of two processes that start together, at least one sees the other.
		if err := l.renewIfPermanent(); err != nil {
			return err
		}
		others, err := l.readOthers()
		if err != nil && l.isPermanent {
			return err
		}

		for name, content := range others {
			if before, wasSeen := seen[name]; !wasSeen {
				wait, l.isPermanent = waited+leaseExpiry, true
			} else if content != before {
				return ErrLeased
			}
		}
		maps.Copy(seen, others)
		if waited >= wait {
			return l.removeExpired(others)
		}

		select {
		case <-time.After(leaseInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// renewIfPermanent fails only if the lease file cannot be created. A server must start on a full disk, so that its
// topics can be deleted.
func (l *directoryLease) renewIfPermanent() error {
	if !l.isPermanent {
		return nil
	}
	if err := l.renew(); l.renewals == 0 {
		return err
	}
	return nil
}

func (l *directoryLease) removeExpired(files map[string]string) error {
	for name := range files {
		if err := os.Remove(filepath.Join(l.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// keep renews the lease until stop is closed or the lease is lost. It outlasts errors of the file system, which the
// store reports when they affect its own files.
func (l *directoryLease) keep(stop <-chan struct{}, onLost func(error)) {
	tick := time.NewTicker(leaseInterval)
	defer tick.Stop()

	for {
		select {
		case <-tick.C:
		case <-stop:
			return
		}

		if l.wasFileRemoved() {
			if l.mayHaveSuccessor() {
				onLost(fmt.Errorf("the lease on the data directory %s is lost, because its file is gone; another oncelog "+
					"process deletes it and takes over if this one is paused for %s", l.dir, leaseExpiry))
				return
			}
			l.renewals = 0
		}

		if others, _ := l.readOthers(); len(others) > 0 || l.isPermanent {
			_ = l.renew()
		} else {
			l.removeFile()
		}
	}
}

// mayHaveSuccessor reports whether the lease file may have been removed by a process that took over, even one that
// has stopped since. Otherwise the store was deleted too, and this process must keep running, because its open files
// are the last copy.
func (l *directoryLease) mayHaveSuccessor() bool {
	if time.Since(l.renewedAt) < leaseExpiry {
		// The lease cannot have expired, unless the clock stood still. Let an rm -r that is under way reach the store.
		time.Sleep(leaseInterval)
		return l.hasStore()
	}

	others, _ := l.readOthers()
	return len(others) > 0 || l.hasStore()
}

func (l *directoryLease) hasStore() bool {
	_, err := os.Stat(filepath.Join(l.dir, storeFileName))
	return err == nil
}

func (l *directoryLease) path() string { return filepath.Join(l.dir, l.name) }

// renew changes the content of the lease file. It closes the file each time, because NFS sends a write only then.
func (l *directoryLease) renew() error {
	flags := os.O_WRONLY
	if l.renewals == 0 {
		flags |= os.O_CREATE // only now, because creating the file again would hide that a successor has removed it
	}
	f, err := os.OpenFile(l.path(), flags, 0o644) // other users' processes must read it
	if err != nil {
		return err
	}

	l.renewals++
	l.renewedAt = time.Now().Round(0)
	_, err = f.Write(binary.BigEndian.AppendUint64(nil, l.renewals))
	return errors.Join(err, f.Close())
}

func (l *directoryLease) wasFileRemoved() bool {
	_, err := os.Stat(l.path())
	return l.renewals > 0 && errors.Is(err, fs.ErrNotExist)
}

func (l *directoryLease) removeFile() {
	if l.renewals > 0 {
		_ = os.Remove(l.path()) // a file that stays only delays the next start
		l.renewals = 0
	}
}

// readOthers returns the contents of the other processes' lease files by name.
func (l *directoryLease) readOthers() (map[string]string, error) {
	entries, err := os.ReadDir(l.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	others := map[string]string{}
	for _, e := range entries {
		isLease := strings.HasPrefix(e.Name(), leasePrefix) && strings.HasSuffix(e.Name(), leaseSuffix)
		if !isLease || e.Name() == l.name {
			continue
		}

		content, err := os.ReadFile(filepath.Join(l.dir, e.Name()))
		if err == nil {
			others[e.Name()] = string(content)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return others, nil
}
