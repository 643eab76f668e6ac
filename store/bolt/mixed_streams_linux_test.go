package bolt_test

import (
	"fmt"

	"github.com/oncelog/oncelog/store"
)

// Each client of TestMixed has one topic that is a Durable Stream. All other operations use it like any topic.

// mixedWriters are the producers of a stream. "" stands for a write that has only a Stream-Seq.
var mixedWriters = []string{"model", "tool", ""}

func (c *mixedClient) stream() store.Partition {
	return store.Partition{Topic: store.DurablePrefix + c.name}
}

// createStream creates the stream either with a state, or as a copy is made: as an ordinary topic whose records have the
// headers of their writers.
func (c *mixedClient) createStream() {
	name, config, isCopy := c.stream().Topic, c.config(), c.oneIn(2)
	c.both(fmt.Sprintf("create stream %s, copy %v, %+v", name, isCopy, config), func(s *mixedSide) (any, error) {
		if isCopy {
			return s.CreateTopic(ctx, name, 1, config)
		}
		return s.CreateStream(ctx, name, config)
	})
	if c.asksStream = !isCopy; isCopy {
		for range 3 {
			c.copyWrite()
		}
	}
}

// newWrite draws a write. The engine stores any numbers, because the rules of the protocol are up to its caller.
func (c *mixedClient) newWrite() *store.Write {
	w := &store.Write{Producer: oneOf(c, mixedWriters...)}
	if w.Producer != "" {
		w.Epoch, w.Seq = c.rnd.Int64N(3), c.rnd.Int64N(1000)
	}
	if w.Producer == "" || c.oneIn(3) {
		w.StreamSeq = fmt.Sprint(c.rnd.IntN(1000))
	}
	return w
}

// copyWrite is an ordinary append with the headers of a write. They count only until the state is first asked for.
func (c *mixedClient) copyWrite() {
	c.send(store.Unit{Appends: []store.Append{c.newAppend(c.stream(), c.newWrite().Headers()...)}})
}

// writeStream is a numbered write. A copy often goes on being copied instead, so that an erasure, a trim or retention can
// be the first to need its state.
func (c *mixedClient) writeStream() {
	if !c.asksStream && (c.last != nil || !c.oneIn(4)) { // asking for its state would be a second call that changes it
		c.copyWrite()
		return
	}
	c.asksStream = true
	w := c.newWrite()
	a := c.newAppend(c.stream(), w.Headers()...)
	a.Write, a.Close = w, c.oneIn(40)
	if c.oneIn(2) {
		w.Previous = &store.WriterState{} // checkedBy fills it in
	}
	c.send(store.Unit{Appends: []store.Append{a}})
}

// checkedBy returns a copy of a write with the state that the stream has on one side.
func checkedBy(s *mixedSide, topic string, w store.Write) *store.Write {
	state, _ := s.WriterState(ctx, topic, w.Producer) // if the topic is missing, so is the revision
	if w.After = state.Revision; w.Previous != nil {
		w.Previous = &state
	}
	return &w
}

// describeStream adds the state of the stream's writers, unless looking at it would build it.
func (c *mixedClient) describeStream(d *description, s *mixedSide) {
	if !c.asksStream {
		return
	}
	for _, writer := range mixedWriters {
		d.add(s.WriterState(ctx, c.stream().Topic, writer))
	}
}
