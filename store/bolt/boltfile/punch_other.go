//go:build !linux

package boltfile

import (
	"errors"
	"os"
)

func punchHole(*os.File, int64, int64) error { return errors.ErrUnsupported }

func nextDataExtent(_ *os.File, from, size int64) extent { return extent{from, size} }
