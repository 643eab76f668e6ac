package store

// Progresses reports whether a commit counts for [ConsumerPosition.CommittedAt]: it moves the position, or is the first
// to set it by hand. Workers commit the same offset again to keep their lease, also while they fail on one record for
// hours, and that must not look like progress.
func (c *PositionCommit) Progresses(position int64, committedBefore bool) bool {
	return c.NextOffset != position || c.Generation == 0 && !committedBefore
}
