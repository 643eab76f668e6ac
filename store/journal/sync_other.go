//go:build !linux

package journal

// sync flushes the file's data to disk.
func (f *logFile) sync() error { return f.Sync() }
