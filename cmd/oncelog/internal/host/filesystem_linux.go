package host

import "golang.org/x/sys/unix"

// nonLocalFileSystemName returns the name of the network or user-space file system that holds path. It returns
// "" if the file system is local or cannot be determined.
func nonLocalFileSystemName(path string) string {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil {
		return ""
	}

	// fakeownerMagic is the statfs type of the file system that Docker Desktop layers over its bind mounts.
	const fakeownerMagic = 0x6a656a63
	// st.Type is signed and only 32 bits wide on some architectures, so convert it before comparing it with the
	// magic numbers.
	switch uint32(st.Type) {
	case unix.FUSE_SUPER_MAGIC:
		return "FUSE or virtiofs"
	case fakeownerMagic:
		return "Docker Desktop bind mount"
	case unix.V9FS_MAGIC:
		return "9p"
	case unix.NFS_SUPER_MAGIC:
		return "NFS"
	case unix.SMB_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC:
		return "SMB"
	}
	return ""
}
