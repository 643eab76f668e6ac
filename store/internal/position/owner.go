package position

import "github.com/oncelog/oncelog/store"

// FirstOwner returns the principal that becomes a consumer's owner through a commit of u, if the consumer is new or has
// no owner. It returns "" for an admin, who prepares or repairs the consumer for another principal's workers. Only if
// the commit marks records as handled is the admin itself their reader.
func FirstOwner(u *store.Unit, c *store.PositionCommit) string {
	if u.Admin && !c.Handled {
		return ""
	}
	return u.Principal
}

// NotOwner returns the error for a consumer that belongs to another principal. It does not reveal the owner.
func NotOwner(topic, consumer string) error {
	return store.Errorf(store.CodeForbidden, "consumer %q of topic %q belongs to a token with another name; "+
		"give all its workers tokens with the name that first used it, or choose another consumer name", consumer, topic)
}
