package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// gatherTime is how long a slow transaction waits for the pages of other partitions. Records that were stored in one write
// arrive a moment apart, and all but the first would otherwise wait for the next transaction.
const gatherTime = 5 * time.Millisecond

// transactor is the work of [Consumer.Transact]. While commits are slow, one transaction has a piece of each partition that
// has records waiting.
type transactor struct {
	*serial
	producer *producer.Producer
	handle   func(context.Context, *producer.Tx, []producer.Stored) error
}

// begin handles a piece, and others that may share its transaction.
func (x transactor) begin(first *piece) {
	var pieces []*piece
	records := 0
	x.mu.Lock()
	if x.sharesCommits() && first.turn.behindSince.IsZero() {
		x.unlocked(func() { time.Sleep(gatherTime) })
	}
	for p := first; p != nil; p = x.pick(records) {
		if x.sharesCommits() {
			p.extend(x.budget - records - len(p.records))
		}
		x.beginTransaction(p.turn.lease)
		pieces, records = append(pieces, p), records+len(p.records)
	}
	x.mu.Unlock()
	x.store(pieces)
}

// store handles pieces, stores their results, and finishes them.
func (x transactor) store(pieces []*piece) {
	pieces, failed, err := x.try(pieces)
	switch {
	case len(pieces) == 0:
	case failed, err != nil && len(pieces) > 1 && producer.OutcomeOf(err) == openapi.NotApplied:
		// Nothing is stored. A call that has failed may have sent a part of its results, so the others are made again.
		for _, p := range pieces {
			x.store([]*piece{p})
		}
	case err == nil:
		x.update(func() {
			for _, p := range pieces {
				x.moved(p.turn, p.next)
				x.done(p)
			}
		})
	case blamesContent(err) && producer.OutcomeOf(err) == openapi.NotApplied && len(pieces[0].records) > 1:
		// The results are too large, or go to too many partitions. The other half stays in the page.
		p := pieces[0]
		p.cut(len(p.records) / 2)
		p.err = nil
		x.store(pieces)
	default:
		x.update(func() {
			for _, p := range pieces {
				x.notStored(p, err)
			}
		})
	}
}

// try calls the handler, and sends one transaction unless a call has failed. It returns the pieces that have records done,
// and finishes the others.
func (x transactor) try(pieces []*piece) (handled []*piece, failed bool, err error) {
	var sent time.Time
	err = x.producer.Transact(x.calling, func(tx *producer.Tx) error {
		began := time.Now()
		for _, p := range pieces {
			if len(handled) > 0 && time.Since(began) >= busyTime || x.calling.Err() != nil {
				x.update(func() { x.drop(p) })
				continue
			}
			failed = x.callWith(tx, p) || failed
			x.update(func() {
				if len(p.records) == 0 {
					x.done(p)
					return
				}
				handled = append(handled, p)
				tx.Commit(x.commitOf(p.turn.lease, p.next))
			})
		}
		if sent = time.Now(); failed {
			return errors.New("a call has failed")
		}
		return nil
	})
	if err == nil && len(handled) > 0 {
		x.update(func() { x.noteTime(time.Since(sent)) })
	}
	return handled, failed, err
}

// callWith calls the handler with the records of a piece, and reports whether that has failed. A piece that is handled
// again keeps the failure that follows its records, if it gets as far.
func (x transactor) callWith(tx *producer.Tx, p *piece) (failed bool) {
	before := *p
	p.err = nil
	x.update(func() { x.callBegan = time.Now() })
	x.call(p, func(records []producer.Stored) error {
		return x.handle(p.turn.calling, tx, copied(records)) // the next try needs them as they are
	})
	if failed = p.err != nil; !failed && p.next == before.next {
		p.err, p.failed = before.err, before.failed
	}
	return failed
}

func (x transactor) done(p *piece) {
	p.turn.transacting = false
	x.finish(p)
}

// drop leaves a piece to the next claim, which shows what has been committed, and fences a request that is still under way.
func (x transactor) drop(p *piece) {
	p.turn.calls, p.turn.transacting, p.turn.returning = 0, false, true
}

// notStored takes in the failure of a transaction that a smaller one would not cure.
func (x transactor) notStored(p *piece, err error) {
	t := p.turn
	switch {
	case lost(err):
		x.lose(t.lease, err)
	case blamesContent(err) && producer.OutcomeOf(err) != openapi.NotApplied: // an earlier try may still arrive
	case blamesContent(err) && x.DeadLetterTopic != "": // the results of this one record are refused
		p.err, p.failed = err, p.records[0]
		p.cut(0)
		x.done(p)
		return
	case errors.Is(err, context.DeadlineExceeded), retryable(err), errors.Is(err, x.calling.Err()):
	default:
		x.fail(&x.commitErr, err)
	}
	if p.err != nil && !x.retries && !x.interrupted(t.lease, p.err) {
		x.fail(&x.handlerErr, p.err)
	}
	x.drop(p)
}
