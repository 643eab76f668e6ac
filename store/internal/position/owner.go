package position

import "github.com/oncelog/oncelog/store"

// OwnerAfterCommit returns the principal that becomes a consumer's owner through a commit of u, if the consumer is new or
// has no owner. It returns "" for an admin, who prepares or repairs the consumer for another principal's workers. Only
// an admin who creates the consumer by marking records as handled, as a relay does, is itself their reader.
func OwnerAfterCommit(u *store.Unit, c *store.PositionCommit, isNew bool) string {
	isOwnReader := isNew && c.Handled
	if u.Admin && !isOwnReader {
		return ""
	}
	return u.Principal
}

// NotOwner returns the error for a consumer that belongs to another principal. It does not reveal the owner.
func NotOwner(topic, consumer string) error {
	return store.Errorf(store.CodeForbidden, "consumer %q of topic %q belongs to a token with another name; "+
		"give all its workers tokens with the name that first used it, or choose another consumer name", consumer, topic)
}
