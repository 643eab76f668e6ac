//go:build !linux

package page

import "os"

func startReading(*os.File, int64, int64) {}
