package host

import "golang.org/x/sys/unix"

// isNonLocal reports whether path is known to be on a network or user-space file system.
func isNonLocal(path string) bool {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil {
		return false
	}

	const (
		fakeownerMagic = 0x6a656a63 // the file system that Docker Desktop layers over its bind mounts
		vboxsfMagic    = 0x786f4256 // VirtualBox's shared folders
	)

	// st.Type is signed and only 32 bits wide on some architectures, so convert it before comparing it with the
	// magic numbers.
	switch uint32(st.Type) {
	case unix.FUSE_SUPER_MAGIC, fakeownerMagic, vboxsfMagic, unix.V9FS_MAGIC, unix.NFS_SUPER_MAGIC,
		unix.SMB_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC:
		return true
	}
	return false
}
