package position

import "github.com/oncelog/oncelog/store"

// NotOwner returns the error for a consumer that belongs to another principal. It does not reveal the owner.
func NotOwner(topic, consumer string) error {
	return store.Errorf(store.CodeForbidden, "consumer %q of topic %q belongs to a token with another name; "+
		"give all its workers tokens with the name that created it, or choose another consumer name", consumer, topic)
}
