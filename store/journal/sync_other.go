//go:build !linux

package journal

// sync waits until everything written is on disk.
func (f *logFile) sync() error { return f.Sync() }
