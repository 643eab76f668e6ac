package tails

import (
	"cmp"
	"maps"
	"slices"

	"github.com/oncelog/oncelog/store/bolt/internal/event"
)

// A Reason says why a partition is flushed.
type Reason int

// These are the reasons for a flush.
const (
	ForFewPartitions Reason = iota // the store has so few partitions that it needs no tails
	ForSize                        // the tail has reached Limits.FlushBytes
	ForBudget                      // it is the oldest tail, and the budget is nearly used up
	ForRemoval                     // it contains erased or trimmed records
	Reasons                        // the number of reasons
)

// stepBytes keeps a checkpoint short when many tails are due at once. One that has n new bytes flushes at most
// 2n+stepBytes older ones for each reason, and deletes about as many obsolete ones.
const stepBytes = 8 << 20

// A Request describes a checkpoint that is starting.
type Request struct {
	// Changed has the events that are not in their own rows, oldest first, for each partition that has changed since the
	// last finished plan.
	Changed map[uint64][]event.Event
	// Partitions is the number of partitions in the store.
	Partitions int
	// Sweep lists rows to delete although they are not the oldest, if necessary after a flush. See [Plan.Swept].
	Sweep []Key
	// StoreIsFull asks to sweep obsolete rows if Sweep is empty.
	StoreIsFull bool
	// StoreIsNearlyFull asks to sweep the mostly obsolete pages, however few they are.
	StoreIsNearlyFull bool
	// PostponeFlushes leaves out the flushes that can wait, because the checkpoint has other work.
	PostponeFlushes bool
	// IgnoreBudget leaves out the flushes and sweeps for the budget, even if that is exceeded.
	IgnoreBudget bool
}

// A planner builds a plan. It does not change the log.
type planner struct {
	log  *Log
	plan *Plan

	used     footprint // what the log will use once the plan is finished
	flushing map[uint64]bool
	sweeping map[int]bool // by index in the log

	flushBytesLeft    [Reasons]int64
	deletionBytesLeft int64
	oldestRow         int // the index up to which releaseOldestRows has come
}

// Plan chooses what a checkpoint flushes and deletes. The other new events go to the bucket.
func (l *Log) Plan(r Request) *Plan {
	p := l.newPlanner(r)
	p.releaseOldestRows(neverFlush)

	switch {
	case len(r.Sweep) > 0:
		p.sweep(r.Sweep)
	case r.StoreIsFull:
		p.sweep(l.oldestObsoleteRows())
	}

	if r.Partitions <= l.limits.FewPartitions {
		p.flushAll()
	} else {
		p.flushLargeTails(r.PostponeFlushes)
	}

	needsSweep := r.StoreIsNearlyFull || l.IsMostlyObsolete() || l.used.disk > l.limits.Budget
	if needsSweep && len(p.plan.swept)+len(r.Sweep) == 0 && !r.IgnoreBudget {
		// Under an even load, the flushes above free the start of the bucket, and no page has to be rewritten.
		p.releaseOldestRows(neverFlush)
		p.sweepMostlyObsoletePages()
	}

	switch {
	case r.IgnoreBudget:
	case r.PostponeFlushes:
		p.flushDownTo(l.limits.Budget)
	default:
		// Start early, so that the ordinary checkpoints usually suffice.
		p.flushDownTo(l.limits.Budget / 8 * 7)
	}
	return p.plan
}

func (l *Log) newPlanner(r Request) *planner {
	p := &planner{
		log: l,
		plan: &Plan{
			checkpoint: l.nextCheckpoint,
			unsaved:    make(map[uint64][]event.Event, len(r.Changed)),
			usesTails:  r.Partitions > l.limits.FewPartitions || len(l.rows) > 0,
		},
		used:     l.used,
		flushing: map[uint64]bool{},
		sweeping: map[int]bool{},
	}

	for uid, events := range r.Changed {
		if events = events[l.tailOf(uid).events:]; len(events) > 0 {
			p.plan.unsaved[uid] = events
			p.countNewRow(events, +1)
		}
	}

	p.deletionBytesLeft = stepBytes + 2*(p.used.disk-l.used.disk)
	for reason := range Reasons {
		p.flushBytesLeft[reason] = p.deletionBytesLeft
	}
	return p
}

// tailOf returns a partition's tail, which may be empty.
func (l *Log) tailOf(uid uint64) tail {
	if t := l.tails[uid]; t != nil {
		return *t
	}
	return tail{}
}

func (p *planner) countNewRow(events []event.Event, sign int64) {
	p.used.disk += sign * (rowHeaderBytes + estimateValueBytes(events))
	p.used.memory += sign * (rowOverheadBytes + event.SizeOfBatches(events) + int64(len(events))*eventOverheadBytes)
}

// flush adds a flush to the plan if there is room for it, and reports whether the plan now flushes the partition.
func (p *planner) flush(uid uint64, reason Reason) bool {
	if p.flushing[uid] {
		return true
	}

	t := p.log.tailOf(uid)
	if t.isPinned || len(p.plan.flushes) >= p.log.limits.MaxFlushes || p.flushBytesLeft[reason] <= 0 {
		return false
	}

	p.flushing[uid] = true
	p.plan.flushes = append(p.plan.flushes, Flush{UID: uid, Reason: reason})
	p.flushBytesLeft[reason] -= t.batchBytes

	p.used.memory -= t.memoryBytes()
	if events := p.plan.unsaved[uid]; len(events) > 0 {
		p.countNewRow(events, -1)
	}
	return true
}

func (p *planner) flushAll() {
	for uid := range p.plan.unsaved {
		p.flush(uid, ForFewPartitions)
	}
	for uid := range p.log.tails {
		p.flush(uid, ForFewPartitions)
	}
}

// flushLargeTails flushes the partitions that have enough bytes, the largest first. With onlyNewBytes, their saved
// tails do not count. Postponing the remaining flushes would save nothing, because those bytes must go somewhere.
func (p *planner) flushLargeTails(onlyNewBytes bool) {
	sizes := map[uint64]int64{}
	consider := func(uid uint64) {
		size := event.SizeOfBatches(p.plan.unsaved[uid])
		if !onlyNewBytes {
			size += p.log.tailOf(uid).batchBytes
		}
		if size >= p.log.limits.FlushBytes {
			sizes[uid] = size
		}
	}

	for uid := range p.plan.unsaved {
		consider(uid)
	}
	for uid := range p.log.large {
		consider(uid)
	}

	largestFirst := func(a, b uint64) int { return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b)) }
	for _, uid := range slices.SortedFunc(maps.Keys(sizes), largestFirst) {
		p.flush(uid, ForSize)
	}
}

// flushDownTo flushes the oldest tails, and then the partitions that would begin one, until the rest fit in limit.
func (p *planner) flushDownTo(limit int64) {
	flushIfNeeded := func(uid uint64) bool { return p.used.exceeds(limit) && p.flush(uid, ForBudget) }

	p.releaseOldestRows(flushIfNeeded)
	if p.oldestRow < len(p.log.rows) {
		return
	}
	for uid := range p.plan.unsaved {
		flushIfNeeded(uid)
	}
}

func neverFlush(uint64) bool { return false }

// releaseOldestRows deletes rows from the start of the bucket, which frees whole pages. At a row that is still needed,
// it goes on only if tryFlush succeeds.
func (p *planner) releaseOldestRows(tryFlush func(uid uint64) bool) {
	for ; p.oldestRow < len(p.log.rows) && p.deletionBytesLeft > 0; p.oldestRow++ {
		r := &p.log.rows[p.oldestRow]
		if r.IsPinned() || p.sweeping[p.oldestRow] {
			continue
		}
		if !p.canDelete(r) && !tryFlush(r.UID) {
			return
		}

		p.plan.oldest = append(p.plan.oldest, p.delete(p.oldestRow))
		p.deletionBytesLeft -= int64(r.bytes)
	}
}

// canDelete reports whether a row is obsolete once the flushes planned so far are written.
func (p *planner) canDelete(r *Row) bool { return r.IsObsolete() || p.flushing[r.UID] }

func (p *planner) delete(index int) deletion {
	r := &p.log.rows[index]
	r.countIn(&p.used, -1)
	return deletion{key: r.Key, index: index, page: r.page, afterFlushes: len(p.plan.flushes)}
}
