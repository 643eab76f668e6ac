package store

// Progresses reports whether an offset commit counts as progress, and so updates
// [ConsumerPosition.CommittedAt]. A commit counts if it changes the committed offset. Repeating the same offset
// does not, because workers do that to renew their lease, even while stuck on one record for hours. As an
// exception, a first commit that is made without a lease always counts.
func (c *PositionCommit) Progresses(position int64, committedBefore bool) bool {
	return c.NextOffset != position || c.Generation == 0 && !committedBefore
}
