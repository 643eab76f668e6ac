package request

import "sync"

// unverifiedBodyBudget limits the memory of all unverified bodies together, as they come over the network. The largest of them
// does not count, so that there is room for a body of any size that is allowed. The size is more than one topic can
// hold, so a flood of one topic alone costs the others nothing.
type unverifiedBodyBudget struct {
	size int64 // bytes

	mu         sync.Mutex
	held       int64
	bodies     map[*unverifiedBody]bool
	lastSerial int64 // how many bodies ever have
}

// unverifiedBody is one body. The lock of its arrivals guards held and evicted.
type unverifiedBody struct {
	topic  string
	serial int64  // lower is older
	abort  func() // ends its request

	held    int64
	evicted bool
}

// register adds a body that holds nothing yet. cutOff is not called after leave.
func (u *unverifiedBodyBudget) register(topic string, abort func()) *unverifiedBody {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.lastSerial++
	b := &unverifiedBody{topic: topic, serial: u.lastSerial, abort: abort}
	u.bodies[b] = true
	return b
}

// unregister removes a body, and reports whether it was cut off to make room for another.
func (u *unverifiedBodyBudget) unregister(b *unverifiedBody) (evicted bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.removeLocked(b)
	return b.evicted
}

func (u *unverifiedBodyBudget) removeLocked(b *unverifiedBody) {
	u.held -= b.held
	b.held = 0
	delete(u.bodies, b)
}

// reserveOrEvict lets a body hold n bytes. If there is no room, it cuts off the oldest bodies of the topics that hold the most. It
// does not wait until they count as slow, because a stranger can replace them faster than that. It fails if the body's
// own topic holds the most.
func (u *unverifiedBodyBudget) reserveOrEvict(b *unverifiedBody, n int64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if b.evicted {
		return false
	}
	u.held, b.held = u.held+n-b.held, n
	for u.held > u.size {
		largest := u.largestBody(b)
		if u.held-largest.held <= u.size {
			break
		}
		victim := u.chooseEvictionVictim(b.topic, largest)
		if victim == nil {
			u.removeLocked(b)
			return false
		}
		u.removeLocked(victim)
		victim.evicted = true
		victim.abort()
	}
	return true
}

// largestBody returns the body that holds the most, which is b if none holds more.
func (u *unverifiedBodyBudget) largestBody(b *unverifiedBody) *unverifiedBody {
	for other := range u.bodies {
		if other.held > b.held {
			b = other
		}
	}
	return b
}

// chooseEvictionVictim returns the oldest body of the topic that holds the most, or nil if that is own. It leaves out one body.
func (u *unverifiedBodyBudget) chooseEvictionVictim(own string, spared *unverifiedBody) *unverifiedBody {
	type share struct {
		held   int64
		oldest *unverifiedBody
	}
	shares := map[string]share{}
	for b := range u.bodies {
		if b == spared || b.held == 0 {
			continue
		}
		s := shares[b.topic]
		if s.held += b.held; s.oldest == nil || b.serial < s.oldest.serial {
			s.oldest = b
		}
		shares[b.topic] = s
	}
	most := share{held: shares[own].held}
	for topic, s := range shares {
		if topic != own && s.held >= most.held {
			most = s
		}
	}
	return most.oldest
}
