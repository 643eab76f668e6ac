//go:build !linux

package journal

// evictFromCache does nothing, because only Linux counts writes by the pieces in its cache.
func (*logFile) evictFromCache() {}
