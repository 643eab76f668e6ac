package producer

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// missingTopicMaxAge is how long calls of Send share the result of a lookup that has not found their topic.
const missingTopicMaxAge = 100 * time.Millisecond

// missingTopics lets a series of calls of [Producer.Send] share one failed lookup, instead of each waiting for its own.
//
// A program that receives the error may create the topic, with any client, and send again at once. An error is therefore
// shared only while it sits unread in Futures, and never with a call that passes it straight to the program.
//
// The zero value is ready to use, and safe for concurrent use.
type missingTopics struct {
	count atomic.Int64 // the length of errs, so that Send normally needs no lock

	mu   sync.Mutex
	errs map[string]*Error // by topic
}

// errorFor returns the error of a topic's recent lookup, or nil.
func (m *missingTopics) errorFor(topic string) *Error {
	if m.count.Load() == 0 {
		return nil
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	return m.errs[topic]
}

// remember keeps the error of a topic's lookup for missingTopicMaxAge.
func (m *missingTopics) remember(topic string, err *Error) {
	name := strings.Clone(topic)
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.errs == nil {
		m.errs = map[string]*Error{}
	}
	m.errs[name] = err
	m.count.Store(int64(len(m.errs)))
	time.AfterFunc(missingTopicMaxAge, func() { m.forget(name) })
}

// forget makes the next Send to a topic look it up again.
func (m *missingTopics) forget(topic string) {
	m.mu.Lock()
	defer m.mu.Unlock()

	delete(m.errs, topic)
	m.count.Store(int64(len(m.errs)))
}
