//go:build !unix

package disk

import "io/fs"

// canWatchFiles is false because Windows does not let the files of an open store be deleted.
const canWatchFiles = false

func linkCount(fs.FileInfo) uint64 { return 0 }
