//go:build !linux && !darwin && !freebsd && !netbsd && !openbsd && !dragonfly

package host

import (
	"math"
	"os"
)

// AsOwner returns dir unchanged, because this platform has no root privileges to drop.
func AsOwner(dir string) (string, error) { return dir, nil }

// OpenInside opens a file for reading. The Unix version protects root from symlink attacks, but this platform
// has no root user.
func OpenInside(path string) (*os.File, error) { return os.Open(path) }

// OpenFiles returns math.MaxInt64, because no limit on open files is known on this platform.
func OpenFiles() int64 { return math.MaxInt64 }

// BehindOwnLinks returns path unchanged. The Unix version resolves symlinks when running as root, but this
// platform has no root user.
func BehindOwnLinks(path string) string { return path }

// Absolute returns path unchanged. Relative paths stay valid on this platform, because [AsOwner] never changes
// the working directory.
func Absolute(path string) (string, error) { return path, nil }
