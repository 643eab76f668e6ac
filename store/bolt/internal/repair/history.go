package repair

import (
	"slices"

	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/producers"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// firstRewrittenEvent is the number at which a rewritten history begins. Above 0, the engine takes the earlier events
// for deleted, and does not compare the base snapshot with them.
const firstRewrittenEvent = 1

// readSnapshots finds the intact snapshots, from the newest one that precedes all records.
func (p *partition) readSnapshots() error {
	p.snapshots = []producers.Snapshot{{}}
	for k, sealed := range p.out.rowsOf(row.InSnapshots, p.uid) {
		sn := producers.Snapshot{Offset: row.OffsetOf(k)}
		if err := row.DecodeSealed(k, sealed, &sn.Meta); err != nil {
			return err
		}
		p.end, p.eventCount = max(p.end, sn.Offset), max(p.eventCount, sn.Events)

		if _, err := p.loadSnapshot(&sn); err != nil {
			continue
		}
		if sn.Offset <= p.firstOffset() {
			p.snapshots = p.snapshots[:0]
		}
		p.snapshots = append(p.snapshots, sn)
	}
	return nil
}

func (p *partition) loadSnapshot(sn *producers.Snapshot) (*producers.Table, error) {
	p.out.countRead(int(sn.Bytes))
	return producers.Rebuild(event.History{Tx: p.out.tx, UID: p.uid}, sn, sn.Events)
}

// repairHistory leaves the partition with a history that has every event after its base snapshot.
//
// If events are lost, the sequences of the others jump, which an integrity check refuses. The history is then rewritten
// as batches without a producer, after one snapshot that already has the producers' final state.
func (p *partition) repairHistory(final *producers.Table) error {
	if !p.lacksEvents {
		base := p.snapshots[0]
		return p.pruneHistory(row.EventKey(p.uid, base.Offset, base.Events), p.snapshots)
	}

	if err := p.pruneHistory(p.key(p.firstOffset()), nil); err != nil {
		return err
	}
	for _, g := range p.gaps {
		if err := p.fillGap(g); err != nil {
			return err
		}
	}
	if err := p.rewriteEvents(); err != nil {
		return err
	}

	base := final.HiddenSnapshot(p.firstOffset(), firstRewrittenEvent, p.latest)
	if err := base.Encode(p.uid, func(k, v []byte) error { return p.out.put(row.InChunks, k, v) }); err != nil {
		return err
	}
	return p.out.put(row.InSnapshots, p.key(base.Offset), row.Encode(base.Meta))
}

// pruneHistory deletes the events below a key, and all snapshots but the given ones.
func (p *partition) pruneHistory(below []byte, kept []producers.Snapshot) error {
	_, err := p.out.deleteWhere(row.InSnapshots, p.uid, func(k, _ []byte) bool {
		return !slices.ContainsFunc(kept, func(sn producers.Snapshot) bool {
			return sn != producers.Snapshot{} && sn.Offset == row.OffsetOf(k)
		})
	})
	if err != nil {
		return err
	}

	_, err = p.out.deleteWhere(row.InChunks, p.uid, func(k, _ []byte) bool {
		return !slices.ContainsFunc(kept, func(sn producers.Snapshot) bool { return int64(sn.Events) == row.OffsetOf(k) })
	})
	if err != nil {
		return err
	}
	return p.out.deleteRange(row.InHistory, row.UIDKey(p.uid), below)
}

// rewriteEvents numbers the batches consecutively, and removes their producers and all other events.
func (p *partition) rewriteEvents() error {
	p.eventCount = firstRewrittenEvent
	for offset := p.firstOffset(); ; {
		batches := p.readBatchEvents(offset)
		if len(batches) == 0 {
			return p.out.deleteRange(row.InHistory, p.key(offset), row.UIDKey(p.uid+1))
		}

		end := batches[len(batches)-1].NextOffset()
		if err := p.out.deleteRange(row.InHistory, p.key(offset), p.key(end)); err != nil {
			return err
		}
		for _, e := range batches {
			e.Number, e.Producer, e.Named = p.eventCount, nil, false
			p.eventCount++
			if err := p.out.putEvent(p.uid, &e); err != nil {
				return err
			}
		}
		offset = end
	}
}

// readBatchEvents returns the events of up to rowsPerStep batches.
func (p *partition) readBatchEvents(from int64) (batches []event.Event) {
	for e := range p.out.events(p.uid, from, 0) {
		if len(batches) == rowsPerStep {
			break
		}
		if e.Kind == event.KindBatch {
			batches = append(batches, *e)
		}
	}
	return batches
}
