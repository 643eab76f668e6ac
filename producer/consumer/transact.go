package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// transactor is the work of [Consumer.Transact]. While commits are slow, one transaction has a piece of each partition that
// has records waiting.
type transactor struct {
	*serial
	producer *producer.Producer
	handle   func(context.Context, *producer.Tx, []producer.Stored) error
}

// transact handles a piece and others that may share its transaction, and stores their results.
func (x transactor) transact(first *piece) {
	var pieces []*piece // that have records done
	began, records := time.Now(), 0
	var sent time.Time
	err := x.producer.Transact(x.calling, func(tx *producer.Tx) error {
		for p := first; p != nil; {
			x.call(p, func(records []producer.Stored) error { return x.callWith(tx, p, records) })
			x.update(func() {
				if len(p.records) == 0 {
					x.finish(p)
				} else {
					pieces, records = append(pieces, p), records+len(p.records)
					p.turn.transacting = true
					tx.Commit(x.commitOf(p.turn.lease, p.next))
				}
				if p = nil; records > 0 && !x.goesAlone(first.turn) && x.since(began) < busyTime {
					p = x.pick(records)
				}
			})
		}
		sent = time.Now()
		return nil
	})
	if err == nil && records > 0 {
		x.noteWrite(time.Since(sent))
	}
	x.update(func() {
		for _, p := range pieces {
			if p.turn.transacting = false; err == nil {
				x.stored(p)
			} else {
				x.notStored(p, len(pieces) > 1, err)
			}
		}
	})
}

// callWith calls the handler, and takes back what a failed call has sent.
func (x transactor) callWith(tx *producer.Tx, p *piece, records []producer.Stored) error {
	before := *tx
	err := x.handle(p.turn.calling, tx, copied(records)) // the next try needs them as they are
	if err != nil {
		*tx = before
	}
	return err
}

// stored takes in a piece whose transaction has succeeded. A limit on its partition grows until it no longer matters.
func (x transactor) stored(p *piece) {
	if n := len(p.records); n == x.limits[p.turn.partition] {
		x.limits[p.turn.partition] += n/4 + 1
	} else {
		delete(x.limits, p.turn.partition)
	}
	x.moved(p.turn, p.next)
	x.finish(p)
}

// notStored takes in a piece whose transaction has failed. The results may have been too large for the server, a proxy or
// the line, or the fault may lie with another piece. So the partition's next piece is half as large, and goes alone.
func (x transactor) notStored(p *piece, shared bool, err error) {
	t, undecided := p.turn, producer.OutcomeOf(err) != openapi.NotApplied
	x.limits[t.partition] = (len(p.records) + 1) / 2
	if x.retries {
		p.err = nil // its record is not the next one yet
	}
	switch {
	case lost(err) && !shared:
		x.lose(t.lease, err)
	case retryable(err), errors.Is(err, x.calling.Err()), undecided && (lost(err) || blamesContent(err)):
		t.returning = true // the next claim shows what has been committed, and fences a request that is still under way
	case shared && !undecided, blamesContent(err) && len(p.records) > 1:
	case blamesContent(err) && x.DeadLetterTopic != "": // the results of this one record are refused
		p.err, p.failed = err, p.records[0]
	default:
		x.fail(&x.commitErr, err)
	}
	p.records, p.next = nil, t.next
	x.finish(p)
}
