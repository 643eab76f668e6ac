package host

import "os"

// StandbyMark tells other processes that a standby is using a data directory; see [HasStandby]. The mark is a lock on
// the directory itself, so it leaves no file behind, and it ends with the process, however that ends. It is not safe
// for concurrent use.
type StandbyMark struct {
	Dir    string // "": Set does nothing
	locked *os.File
}

// Set marks the directory. It does nothing if the directory is marked already, does not exist yet, or cannot be locked:
// the mark only prevents a mistake, which is no reason to stop a server.
func (m *StandbyMark) Set() {
	if m.locked == nil && m.Dir != "" {
		m.locked = lockDirectory(m.Dir)
	}
}

// Clear removes the mark.
func (m *StandbyMark) Clear() {
	if m.locked != nil {
		m.locked.Close() //nolint:errcheck // nothing was written
		m.locked = nil
	}
}
