package host

import (
	"os"
	"sync"
)

// StandbyMark is a lock that tells other processes that a standby server is using a data directory; see
// [HasStandby]. The directory itself is locked, so no lock file is left behind, and the lock is released even
// if the process crashes.
type StandbyMark struct {
	Dir string // the data directory to lock; if empty, Set does nothing

	mu        sync.Mutex
	locked    *os.File
	isCleared bool
}

// Set locks the directory to show that a standby is using it. It does nothing if the lock is already held, or
// if the directory does not exist yet or cannot be locked. The lock only guards against operator mistakes, so
// failing to get it must not stop the server.
func (m *StandbyMark) Set() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isCleared || m.locked != nil || m.Dir == "" {
		return
	}

	m.locked = lockDirectory(m.Dir)
}

// Clear releases the directory lock, if Set has acquired it. Later calls of Set do nothing, because a primary
// never becomes a standby again in the same process.
func (m *StandbyMark) Clear() {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.isCleared = true
	if m.locked != nil {
		m.locked.Close() //nolint:errcheck // the directory was opened only to lock it
		m.locked = nil
	}
}
