// Package deletions lets a storage engine tell a decorator that wraps it when a topic is deleted; see [Listen].
// The engine deletes expired topics by itself, without a DeleteTopic call that the decorator could see. Without
// a notification, the decorator would leak its state for each of those topics.
package deletions

import (
	"sync/atomic"

	"github.com/oncelog/oncelog/store"
)

// Notices holds the listener for topic deletions. An engine embeds it to support [Listen]. The zero value has
// no listener. Notices has no exported methods, because they would become part of the engine's API.
type Notices struct {
	listener atomic.Pointer[func(topic string)]
}

func (n *Notices) embeddedNotices() *Notices { return n }

// Listen registers deleted to be called for each topic that is deleted or expires, replacing any earlier
// listener. The engine holds its lock during the callback, so deleted must be quick and must not call the
// engine. Listen does nothing unless e, or an engine that it wraps, embeds [Notices].
func Listen(e store.Engine, deleted func(topic string)) {
	if engine, ok := store.As[interface{ embeddedNotices() *Notices }](e); ok {
		engine.embeddedNotices().listener.Store(&deleted)
	}
}

// Tell notifies the listener, if there is one, that a topic was deleted or has expired.
func Tell(n *Notices, topic string) {
	if deleted := n.listener.Load(); deleted != nil {
		(*deleted)(topic)
	}
}
