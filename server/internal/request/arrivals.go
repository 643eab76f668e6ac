package request

import "sync"

// arrivals limits the memory of all unverified bodies together, as they come over the network. The largest of them
// does not count, so that there is room for a body of any size that is allowed. The size is more than one topic can
// hold, so a flood of one topic alone costs the others nothing.
type arrivals struct {
	size int64 // bytes

	mu      sync.Mutex
	held    int64
	bodies  map[*arrival]bool
	entered int64 // how many bodies ever have
}

// arrival is one body. The lock of its arrivals guards held and evicted.
type arrival struct {
	topic  string
	number int64  // lower is older
	cutOff func() // ends its request

	held    int64
	evicted bool
}

// enter adds a body that holds nothing yet. cutOff is not called after leave.
func (a *arrivals) enter(topic string, cutOff func()) *arrival {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.entered++
	b := &arrival{topic: topic, number: a.entered, cutOff: cutOff}
	a.bodies[b] = true
	return b
}

// leave removes a body, and reports whether it was cut off to make room for another.
func (a *arrivals) leave(b *arrival) (evicted bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.remove(b)
	return b.evicted
}

func (a *arrivals) remove(b *arrival) {
	a.held -= b.held
	b.held = 0
	delete(a.bodies, b)
}

// grow lets a body hold n bytes. If there is no room, it cuts off the oldest bodies of the topics that hold the most. It
// does not wait until they count as slow, because a stranger can replace them faster than that. It fails if the body's
// own topic holds the most.
func (a *arrivals) grow(b *arrival, n int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if b.evicted {
		return false
	}
	a.held, b.held = a.held+n-b.held, n
	for a.held > a.size {
		largest := a.largest(b)
		if a.held-largest.held <= a.size {
			break
		}
		victim := a.victim(b.topic, largest)
		if victim == nil {
			a.remove(b)
			return false
		}
		a.remove(victim)
		victim.evicted = true
		victim.cutOff()
	}
	return true
}

// largest returns the body that holds the most, which is b if none holds more.
func (a *arrivals) largest(b *arrival) *arrival {
	for other := range a.bodies {
		if other.held > b.held {
			b = other
		}
	}
	return b
}

// victim returns the oldest body of the topic that holds the most, or nil if that is own. It leaves out one body.
func (a *arrivals) victim(own string, spared *arrival) *arrival {
	type share struct {
		held   int64
		oldest *arrival
	}
	shares := map[string]share{}
	for b := range a.bodies {
		if b == spared || b.held == 0 {
			continue
		}
		s := shares[b.topic]
		if s.held += b.held; s.oldest == nil || b.number < s.oldest.number {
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
