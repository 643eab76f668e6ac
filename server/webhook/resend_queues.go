package webhook

import (
	"math"
	"slices"

	"github.com/oncelog/oncelog/server/webhook/internal/letters"
)

// A deadLetterResendBalancer groups listed dead letters into numbered queues that a client can resend in parallel.
// Dead letters with the same record key go into the same queue, which preserves their order. Clients cannot
// group them on their own, because the list omits record keys to avoid revealing erased data.
type deadLetterResendBalancer struct {
	lengths        []int
	queueByKeyHash map[uint64]int
}

// newDeadLetterResendBalancer creates as many resend queues as the push subscription's concurrency and rate limit
// can serve in parallel. More parallel resends would only wait, and at a low rate they would exceed the
// client's timeout. If p is nil, there are no queues.
func newDeadLetterResendBalancer(p *pushSetting) *deadLetterResendBalancer {
	if p == nil {
		return &deadLetterResendBalancer{}
	}
	queues := *p.public.Settings.Concurrency
	if rate := p.public.Settings.Rate; rate > 0 {
		queues = min(queues, int(math.Ceil(rate)))
	}
	return &deadLetterResendBalancer{lengths: make([]int, queues), queueByKeyHash: map[uint64]int{}}
}

// assignQueue returns the 1-based number of the resend queue for a dead letter: the queue that already holds
// its record key, or else the shortest queue. It returns 0 if there are no queues.
func (q *deadLetterResendBalancer) assignQueue(l *letters.DeadLetter) int {
	if len(q.lengths) == 0 {
		return 0
	}

	key, hasKey := l.KeyHash()
	queue, known := q.queueByKeyHash[key]
	if !known {
		queue = slices.Index(q.lengths, slices.Min(q.lengths))
	}
	if hasKey {
		q.queueByKeyHash[key] = queue
	}
	q.lengths[queue]++
	return queue + 1
}
