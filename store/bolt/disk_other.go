//go:build !linux && !darwin && !windows

package bolt

import "io/fs"

func allocatedBytes(info fs.FileInfo) int64 { return info.Size() }

// diskFree returns -1, because free disk space cannot be determined on this system. Only Options.MaxBytes
// limits the store's size.
func diskFree(string) int64 { return -1 }
