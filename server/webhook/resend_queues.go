package webhook

import (
	"math"
	"slices"

	"github.com/oncelog/oncelog/server/webhook/internal/letters"
)

// resendQueueAssigner deals the letters of one page out to queues that a client can resend at once. A list does not show record
// keys, which may have been erased, so only the server can keep the letters of one key in one queue.
type resendQueueAssigner struct {
	lengths        []int
	queueByKeyHash map[uint64]int
}

// newResendQueueAssigner makes as many queues as a push can serve. Further resends would only wait for their turn, at a low
// rate for longer than their client's timeout. A consumer without a push gets none.
func newResendQueueAssigner(p *pushSetting) *resendQueueAssigner {
	if p == nil {
		return &resendQueueAssigner{}
	}
	queues := *p.public.Settings.Concurrency
	if rate := p.public.Settings.Rate; rate > 0 {
		queues = min(queues, int(math.Ceil(rate)))
	}
	return &resendQueueAssigner{lengths: make([]int, queues), queueByKeyHash: map[uint64]int{}}
}

// assignQueue returns the queue of the next letter, from 1 on: that of its key, or else the shortest. It is 0 if there are none.
func (q *resendQueueAssigner) assignQueue(l *letters.Letter) int {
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
