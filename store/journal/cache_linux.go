package journal

import "golang.org/x/sys/unix"

// evictFromCache asks the kernel to drop the file's clean pages from its cache.
func (f *logFile) evictFromCache() {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // only the kernel's statistics depend on it
}
