package host

import (
	"path/filepath"

	"golang.org/x/sys/windows"
)

// nonLocalFileSystemName returns "network drive" if path is on one. It returns "" if the drive is local or its
// type cannot be determined.
func nonLocalFileSystemName(path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		return ""
	}
	root, err := windows.UTF16PtrFromString(filepath.VolumeName(path) + `\`)
	if err == nil && windows.GetDriveType(root) == windows.DRIVE_REMOTE {
		return "network drive"
	}
	return ""
}
