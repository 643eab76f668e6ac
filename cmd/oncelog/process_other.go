//go:build !linux && !darwin && !freebsd && !netbsd && !openbsd && !dragonfly

package main

import (
	"math"
	"os"
)

// asOwner has nothing to do where there is no root.
func asOwner(dir string) (string, error) { return dir, nil }

// openInside opens a file for reading.
func openInside(path string) (*os.File, error) { return os.Open(path) }

// openFiles has no bound here.
func openFiles() int64 { return math.MaxInt64 }

func behindOwnLinks(path string) string { return path }

func absolute(path string) (string, error) { return path, nil }
