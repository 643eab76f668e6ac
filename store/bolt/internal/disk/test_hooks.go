package disk

// The tests of package bolt use the methods in this file, because they cannot reach the write lock.

// BlockWrites makes all write transactions wait until unblock is called.
func (f *File) BlockWrites() (unblock func()) {
	f.writeTxMu.Lock()
	return f.writeTxMu.Unlock
}

// WritesBlocked reports whether a write transaction would have to wait.
func (f *File) WritesBlocked() bool {
	free := f.writeTxMu.TryLock()
	if free {
		f.writeTxMu.Unlock()
	}
	return !free
}
