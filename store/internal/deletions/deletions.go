// Package deletions lets an engine tell a decorator when a topic is gone. A decorator sees no call when a topic expires,
// and would keep what it knows about each of any number of short-lived topics.
package deletions

import (
	"sync/atomic"

	"github.com/oncelog/oncelog/store"
)

// Notices is embedded in an engine that tells of its deletions. The zero value tells nobody. It has no exported
// methods, because they would become part of the engine's API.
type Notices struct {
	listener atomic.Pointer[func(topic string)]
}

func (n *Notices) embeddedNotices() *Notices { return n }

// Listen has the engine behind e call deleted for each topic that is deleted or expires, in place of any earlier
// listener. The engine holds its lock meanwhile, so deleted must be quick, and must not call it. An engine without
// [Notices] calls nobody.
func Listen(e store.Engine, deleted func(topic string)) {
	if engine, ok := store.As[interface{ embeddedNotices() *Notices }](e); ok {
		engine.embeddedNotices().listener.Store(&deleted)
	}
}

// Tell tells the listener, if there is one, that a topic is gone.
func Tell(n *Notices, topic string) {
	if deleted := n.listener.Load(); deleted != nil {
		(*deleted)(topic)
	}
}
