package bolt

// Full reports whether the directory has no room for records: as the leader, it would refuse appends with
// storage-full. A follower itself follows on, into the reserve.
func (f *Follower) Full() bool { return f.s.lookAtDisk() <= 0 }
