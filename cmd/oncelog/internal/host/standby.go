package host

import "os"

// StandbyMark is a lock that tells other processes that a standby server is using a data directory; see
// [HasStandby]. The directory itself is locked, so no lock file is left behind, and the lock is released even
// if the process crashes. A StandbyMark is not safe for concurrent use.
type StandbyMark struct {
	Dir    string // the data directory to lock; if empty, Set does nothing
	locked *os.File
}

// Set locks the directory to show that a standby is using it. It does nothing if the lock is already held, or
// if the directory does not exist yet or cannot be locked. The lock only guards against operator mistakes, so
// failing to get it must not stop the server.
func (m *StandbyMark) Set() {
	if m.locked == nil && m.Dir != "" {
		m.locked = lockDirectory(m.Dir)
	}
}

// Clear releases the directory lock, if Set has acquired it.
func (m *StandbyMark) Clear() {
	if m.locked != nil {
		m.locked.Close() //nolint:errcheck // the directory was opened only to lock it
		m.locked = nil
	}
}
