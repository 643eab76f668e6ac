package boltfile

import (
	"syscall"

	"go.etcd.io/bbolt"
)

// Release drops bbolt's memory-mapped pages from the process's resident memory. Otherwise a process that scans
// the whole file appears to use as much memory as the file is large. Keys and values stay valid, because their
// pages are faulted back in on access.
func Release(tx *bbolt.Tx) {
	// The result is ignored, because madvise is only a hint.
	_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, tx.DB().Info().Data, uintptr(tx.Size()), syscall.MADV_DONTNEED)
}
