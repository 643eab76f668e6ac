//go:build !linux && !darwin && !windows

package bolt

import "io/fs"

func allocatedBytes(info fs.FileInfo) int64 { return info.Size() }

// diskFree is unknown on this system. Only MaxBytes limits the store.
func diskFree(string) int64 { return -1 }
