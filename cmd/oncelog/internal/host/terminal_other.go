//go:build !linux

package host

import "os"

// cutsLongLines returns false, because only the limit of Linux is known.
func cutsLongLines(*os.File) bool { return false }

func discardTypedInput(*os.File) {}
