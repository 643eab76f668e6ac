package request

import "sync"

// webhookMemoryBudget limits the total memory used to receive webhook bodies whose signatures are not verified
// yet. The largest body does not count, so that a body of any allowed size can be received. The budget exceeds
// the per-topic limit, so flooding a single topic does not affect the others.
type webhookMemoryBudget struct {
	size int64 // capacity of the budget in bytes

	mu         sync.Mutex
	held       int64
	bodies     map[*unverifiedWebhookBody]bool
	lastSerial int64 // serial number of the most recently registered body
}

// unverifiedWebhookBody tracks the memory of one webhook body whose signature is not verified yet.
// webhookMemoryBudget.mu guards the held and evicted fields.
type unverifiedWebhookBody struct {
	topic  string
	serial int64  // registration order; older bodies have lower numbers
	abort  func() // aborts the request when its body is evicted

	held    int64
	evicted bool
}

// startTrackingBody starts tracking a webhook body, with no memory reserved yet. abort is called if the body is
// evicted, but never after stopTrackingBody has returned.
func (u *webhookMemoryBudget) startTrackingBody(topic string, abort func()) *unverifiedWebhookBody {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.lastSerial++
	b := &unverifiedWebhookBody{topic: topic, serial: u.lastSerial, abort: abort}
	u.bodies[b] = true
	return b
}

// stopTrackingBody stops tracking a body, and reports whether it was evicted to free memory for another request.
func (u *webhookMemoryBudget) stopTrackingBody(b *unverifiedWebhookBody) (evicted bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.removeLocked(b)
	return b.evicted
}

func (u *webhookMemoryBudget) removeLocked(b *unverifiedWebhookBody) {
	u.held -= b.held
	b.held = 0
	delete(u.bodies, b)
}

// reserveOrEvict reserves a total of n bytes for the webhook body b. While the budget is exceeded, it aborts
// the oldest request of the topic that uses the most memory. It returns false if that topic is b's own, or if b
// was already evicted.
//
// Even recent requests are aborted, because an attacker could evade a slow-client timeout by reconnecting.
func (u *webhookMemoryBudget) reserveOrEvict(b *unverifiedWebhookBody, n int64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()

	if b.evicted {
		return false
	}

	u.held += n - b.held
	b.held = n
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

// largestBody returns the body with the most memory reserved, preferring b in a tie. u.mu must be held.
func (u *webhookMemoryBudget) largestBody(b *unverifiedWebhookBody) *unverifiedWebhookBody {
	for other := range u.bodies {
		if other.held > b.held {
			b = other
		}
	}
	return b
}

// chooseEvictionVictim finds the topic whose webhook bodies use the most memory, and returns its oldest body.
// It returns nil if requestingTopic itself uses the most. The exempt body is neither counted nor chosen. u.mu
// must be held.
func (u *webhookMemoryBudget) chooseEvictionVictim(
	requestingTopic string, exempt *unverifiedWebhookBody,
) *unverifiedWebhookBody {
	type topicMemoryUsage struct {
		held   int64
		oldest *unverifiedWebhookBody
	}

	shares := map[string]topicMemoryUsage{}
	for b := range u.bodies {
		if b == exempt || b.held == 0 {
			continue
		}
		s := shares[b.topic]
		s.held += b.held
		if s.oldest == nil || b.serial < s.oldest.serial {
			s.oldest = b
		}
		shares[b.topic] = s
	}

	most := topicMemoryUsage{held: shares[requestingTopic].held}
	for topic, s := range shares {
		if topic != requestingTopic && s.held >= most.held {
			most = s
		}
	}
	return most.oldest
}
