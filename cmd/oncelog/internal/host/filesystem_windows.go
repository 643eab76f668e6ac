package host

import (
	"path/filepath"

	"golang.org/x/sys/windows"
)

// nonLocalFileSystemName returns the name of the network or user-space file system that holds path. It returns "" for a
// local or unknown one.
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
