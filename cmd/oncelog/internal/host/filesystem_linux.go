package host

import "golang.org/x/sys/unix"

// nonLocalFileSystemName returns the name of the network or user-space file system that holds path. It returns "" for a
// local or unknown one.
func nonLocalFileSystemName(path string) string {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil {
		return ""
	}
	const fakeownerMagic = 0x6a656a63 // the layer that Docker Desktop puts over its bind mounts
	switch uint32(st.Type) {          // The field is signed, and has only 32 bits on some architectures.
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
