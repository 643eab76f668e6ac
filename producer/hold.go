package producer

import "time"

// WithBatchHold makes each batch wait up to limit until it is full, instead of only for the linger time. Fewer and
// larger batches make an import into many partitions cheaper. The default is 0, which holds no batch.
//
// Use it with care: call [Producer.ReleaseHeldBatches] whenever no record will follow for a while, or the last records
// wait for the whole limit. The wait counts towards the delivery timeout, so keep the limit far below that.
func WithBatchHold(limit time.Duration) Option {
	return optionFunc(func(c *config) { c.holdLimit = limit })
}

// ReleaseHeldBatches lets the batches that [WithBatchHold] is holding leave after their usual linger time. Unlike
// [Producer.Flush], it does not wait, and a batch that must wait for earlier requests still grows. The producer calls
// it itself when its buffer is full.
func (p *Producer) ReleaseHeldBatches() {
	if p.cfg.holdLimit == 0 {
		return
	}
	for _, sender := range p.allSenders() {
		sender.releaseOpenBatch()
	}
}

func (s *partitionSender) releaseOpenBatch() {
	s.mu.Lock()
	defer s.mu.Unlock()

	b := s.openBatch
	if b == nil || s.replayCount > 0 { // a repeated batch must wait for all of its records
		return
	}
	if due := b.created.Add(s.p.cfg.linger); due.Before(b.notBefore) {
		b.notBefore = due
		s.wake()
	}
}
