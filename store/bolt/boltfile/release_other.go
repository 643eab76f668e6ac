//go:build !linux

package boltfile

import "go.etcd.io/bbolt"

// Release does nothing on systems other than Linux. The operating system reclaims memory-mapped pages when it
// needs the memory.
func Release(*bbolt.Tx) {}
