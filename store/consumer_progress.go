package store

// Progresses reports whether the commit should update [ConsumerPosition.CommittedAt]. It should if it changes
// the committed offset, or if it is the first commit and is made without a lease. Workers renew their lease by
// committing the same offset again, even while stuck on one record for hours, and that must not look like
// progress.
func (c *PositionCommit) Progresses(position int64, committedBefore bool) bool {
	return c.NextOffset != position || c.Generation == 0 && !committedBefore
}
