// Package streamwrite holds the rule, shared by all storage engines, for when a write of the Durable Streams
// protocol is still valid at the time of its commit.
package streamwrite

import "github.com/oncelog/oncelog/store"

// Check fails with CodeVersionMismatch if the state on which w depends has changed since the caller validated w,
// and with CodeInvalidArgument if a new producer would exceed [store.MaxWriters]. Unlike [store.Write.Check], it
// honours [store.Write.Previous].
//
// now is the current state of the stream and of w's producer, and producers is the stream's number of producers.
func Check(w *store.Write, now *store.WriterState, producers int64) error {
	if w.Previous == nil || w.Producer == "" || w.StreamSeq != "" {
		return w.Check(now.Revision, producers, now.Known)
	}

	producerChanged := w.Previous.Known != now.Known || w.Previous.Epoch != now.Epoch || w.Previous.Seq != now.Seq
	if w.After.TopicID != now.Revision.TopicID || producerChanged {
		return store.Errorf(store.CodeVersionMismatch, "the producer's state has changed since the write was validated")
	}

	// Passing w's own revision skips the comparison of revisions, so that only the producer limit is checked.
	return w.Check(w.After, producers, now.Known)
}
