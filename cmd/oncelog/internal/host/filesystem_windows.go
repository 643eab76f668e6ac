package host

import (
	"path/filepath"

	"golang.org/x/sys/windows"
)

// isNonLocal reports whether path is known to be on a network drive.
func isNonLocal(path string) bool {
	path, err := filepath.Abs(path)
	if err != nil {
		return false
	}

	root, err := windows.UTF16PtrFromString(filepath.VolumeName(path) + `\`)
	return err == nil && windows.GetDriveType(root) == windows.DRIVE_REMOTE
}
