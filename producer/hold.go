package producer

import (
	"time"

	"github.com/oncelog/oncelog/producer/bulk"
)

// This file implements [bulk.HoldPartialBatches].

func init() {
	bulk.HoldPartialBatches = func(producer any, limit time.Duration) func() {
		p := producer.(*Producer) //nolint:errcheck // any other type is a bug in the command
		p.holdLimit = limit
		return p.releaseHeldBatches
	}
}

// releaseHeldBatches lets each open batch leave after its usual linger time. It does not seal them, so one that must
// wait for earlier requests still grows.
func (p *Producer) releaseHeldBatches() {
	if p.holdLimit == 0 {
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
