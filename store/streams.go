package store

import "context"

// Streams is implemented by engines whose topics can end. They also honour [Append.Close] and [Config.ExpireAfterMs],
// and keep [Config.Label].
//
// A closed topic stores nothing more. Commit still acknowledges duplicates, and fails with CodeTopicClosed for a unit
// that would be stored, or that is ahead of its predecessors. It checks that before the unit's conditions.
type Streams interface {
	// CloseTopic closes all partitions of a topic for good, and returns the topic. It changes nothing if the topic is
	// closed already.
	CloseTopic(ctx context.Context, name string) (Topic, error)
	// RenewTopic counts as a use of a topic, which postpones its expiry, and returns the topic. The version stays.
	RenewTopic(ctx context.Context, name string) (Topic, error)
}

// TopicClosed is the error for an append to a closed topic, and for a wait at its end.
func TopicClosed(name string) *Error {
	return Errorf(CodeTopicClosed, "topic %s is closed; it takes no more records", name)
}
