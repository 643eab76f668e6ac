//go:build !linux

package boltfile

import "os"

func startReading(*os.File, int64, int64) {}
