package repair

import (
	"errors"

	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/pid"
	"github.com/oncelog/oncelog/store/bolt/internal/producers"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// repairProducerIDs loads the names and the blocks of IDs, and replaces lost blocks.
func (r *rebuild) repairProducerIDs() error {
	if err := r.loadProducerIDs(); err != nil {
		return err
	}
	for n := range r.pids.AllNamed() {
		r.lostRows[row.InOwners] = r.lostRows[row.InOwners] || !r.pids.IssuedForName(n.ID)
	}
	if !r.lostRows[row.InOwners] {
		return nil
	}

	var firstUnknown int64
	err := r.forEachPartition(func(p *partition) error {
		state, _, err := p.replayProducers()
		if err == nil {
			firstUnknown = max(firstUnknown, state.FirstUnknownID())
		}
		return err
	})
	if err != nil {
		return err
	}

	if err := row.Put(r.out.tx, r.pids.ReplaceLostBlocks(firstUnknown)); err != nil {
		return err
	}
	return r.loadProducerIDs()
}

func (r *rebuild) loadProducerIDs() (err error) {
	r.pids = pid.NewRegistry[struct{}](nil)
	for k, sealed := range r.out.rows(row.InOwners, nil, nil) {
		err = errors.Join(err, r.pids.ApplyBlockRow(k, withoutSum(sealed)))
	}
	for k, sealed := range r.out.rows(row.InNames, nil, nil) {
		err = errors.Join(err, r.pids.ApplyNameRow(string(k), withoutSum(sealed)))
	}
	r.pids.MarkAllIssued()
	return err
}

// replayProducers applies the surviving events to the newest intact snapshot. If none of them is lost, certain is nil.
// Otherwise it has the producers that have appended since the last loss.
func (p *partition) replayProducers() (state *producers.Table, certain map[int64]bool, err error) {
	newest := &p.snapshots[len(p.snapshots)-1]
	if state, err = p.loadSnapshot(newest); err != nil {
		return nil, nil, err
	}

	offset, number := newest.Offset, newest.Events
	for e := range p.out.events(p.uid, offset, number) {
		if e.Number != number {
			certain = map[int64]bool{}
		}
		offset, number = e.NextOffset(), e.Number+1

		if certain != nil && e.Kind == event.KindTombstoneLimit {
			continue // the floor could rise above a live producer whose events are lost
		}
		if certain != nil && e.Producer != nil {
			certain[e.Producer.ID] = true
		}
		state.Apply(e)
	}

	if offset != p.end || number != p.eventCount {
		certain = map[int64]bool{}
	}
	return state, certain, nil
}

// settleProducers returns the final state of the partition's producers. Those that may have appended more than it
// shows are expired, so that their retries are refused. A named producer keeps its last known state instead, because
// it would otherwise send everything again.
func (p *partition) settleProducers() (*producers.Table, error) {
	state, certain, err := p.replayProducers()
	if err != nil || certain == nil {
		return state, err
	}

	state.ExpireAllBelow(p.pids.FirstUnreserved(), p.latest, func(id int64) bool {
		return certain[id] || p.pids.IssuedForName(id)
	})
	p.report.warn("%v: the latest sequences of producers are lost: those without a name get producer-expired, "+
		"and records that a producer sends again can be stored twice", p)

	for _, id := range state.LiveIDs() {
		if n := p.pids.ByID(id); n != nil && !certain[id] {
			p.report.warn("%v: the producer %q continues at sequence %d, so its later records can be stored twice",
				p, n.Name, state.LiveState(id).NextSeq())
		}
	}
	return state, nil
}

// expireLostNames expires the producers whose names are lost, as the deletion of a name does.
func (p *partition) expireLostNames(state *producers.Table) error {
	for _, id := range state.LiveIDs() {
		if !p.pids.IssuedForName(id) || p.pids.ByID(id) != nil {
			continue
		}

		p.lostRows[row.InNames] = true
		expiry := event.Event{Kind: event.KindExpiry, Number: p.eventCount, Offset: p.end, At: p.latest, PID: id}
		p.eventCount++
		if err := p.out.putEvent(p.uid, &expiry); err != nil {
			return err
		}
	}
	return nil
}
