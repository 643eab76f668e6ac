package bolt

import (
	"container/heap"
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// writeTimeEvery is how often an idle store saves the time (ms).
const writeTimeEvery = 10 * 60 * 1000

// maintain applies retention and expiry, and watches the free space, until the engine closes.
func (s *Store) maintain() {
	tick := time.NewTicker(s.opts.RetentionInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-s.closing.Done():
			return
		}
		s.lookAtDisk()
		if err := s.sweep(s.closing); err != nil && s.closing.Err() == nil && s.failed() == nil {
			s.log.Warn("retention could not be applied; it will be tried again", slog.Any("error", err))
		}
	}
}

// Sweep applies retention and expiry now, and waits for the checkpoint that this may begin.
func (s *Store) Sweep(ctx context.Context) error {
	s.lookAtDisk()
	err := s.sweep(ctx)
	if c := s.saving.Load(); c != nil {
		<-c.done
	}
	return err
}

// sweep does one round of maintenance.
func (s *Store) sweep(ctx context.Context) error {
	s.countNames()
	errTopics := s.deleteExpired(ctx) // first, which saves the other work on them
	err := s.expireDue(ctx, store.SnapshotFilter{})
	for err == nil && s.surplus() > 0 {
		err = s.control(ctx, s.evict)
	}
	for err == nil && s.manyTombstones() {
		err = s.control(ctx, s.shareTombstones)
	}
	now := s.clock.Now()
	s.mu.RLock()
	parts := slices.DeleteFunc(s.due.until(now), func(p *partition) bool { return p.damaged != nil })
	s.mu.RUnlock()
	return errors.Join(errTopics, err, s.retain(ctx, parts), s.control(ctx, func(g *group) error {
		s.reschedule(g.now)
		s.shrinkIndexes()
		if g.now-s.time.Last >= writeTimeEvery { // so that the next start knows how long the server was down
			g.put(row.InMeta, keyClock, s.clock.Row())
		}
		s.tendKeys(g.now)
		old := s.pending.since != 0 && s.clock.Age(s.pending.since, g.now) >= checkpointAge
		if old || s.saving.Load() != nil || s.full.Load() && len(s.garbage) > 0 {
			s.checkpoint() // there was no room for the last one, or this one makes some
		}
		return nil
	}))
}

// reschedule works out when maintenance has to look at the partitions again that are due now. Only the committer
// calls it.
func (s *Store) reschedule(now int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.due.until(now) {
		if at := s.dueAt(p, now); at == never {
			s.due.remove(p)
		} else {
			s.due.set(p, at)
		}
	}
}

const never = math.MaxInt64

// dueAt returns the earliest arrival time at which retention or expiry can have something to do in a partition that
// does not change. A jump of the clock can only make that later.
func (s *Store) dueAt(p *partition, now int64) int64 {
	if p.damaged != nil {
		return never
	}
	if s.mustRetain(p, now) || s.mustExpire(p, now) {
		return now
	}
	at, c := int64(never), &p.topic.Config
	if active := p.active(); active.Batches > 0 {
		at = s.clock.After(active.CreatedAt, c.SegmentMs)
	}
	if oldest := &p.segments[0]; oldest.Batches > 0 && c.RetentionMs != store.Keep {
		at = min(at, s.clock.After(oldest.LastAt, c.RetentionMs))
	}
	if idlest := p.producers.idlest(); idlest != nil {
		at = min(at, s.expiresAt(p, idlest))
	}
	if p.name.Number == 0 { // appends to the others can only make it later
		at = min(at, s.topicExpiresAt(p.topic))
	}
	return at
}

// schedule is a heap of the times at which maintenance has to look at partitions, so that an idle one costs nothing.
// mu of the store guards it.
type schedule []appointment

type appointment struct {
	at int64 // an arrival time (ms)
	p  *partition
}

// changed makes a partition due at once. The next sweep works out the real time, so apply needs no clock.
func (d *schedule) changed(p *partition) { d.set(p, 0) }

func (d *schedule) set(p *partition, at int64) {
	switch i := int(p.scheduled) - 1; {
	case i < 0:
		heap.Push(d, appointment{at, p})
	case (*d)[i].at != at:
		(*d)[i].at = at
		heap.Fix(d, i)
	}
}

func (d *schedule) remove(p *partition) {
	if p.scheduled > 0 {
		heap.Remove(d, int(p.scheduled)-1)
	}
}

// until returns the partitions that are due at a time.
func (d *schedule) until(now int64) (parts []*partition) {
	var visit func(i int)
	visit = func(i int) {
		if i < len(*d) && (*d)[i].at <= now {
			parts = append(parts, (*d)[i].p)
			visit(2*i + 1)
			visit(2*i + 2)
		}
	}
	visit(0)
	return parts
}

// Len implements [heap.Interface].
func (d *schedule) Len() int { return len(*d) }

// Less implements [heap.Interface].
func (d *schedule) Less(i, j int) bool { return (*d)[i].at < (*d)[j].at }

// Swap implements [heap.Interface].
func (d *schedule) Swap(i, j int) {
	all := *d
	all[i], all[j] = all[j], all[i]
	all[i].p.scheduled, all[j].p.scheduled = int32(i+1), int32(j+1)
}

// Push implements [heap.Interface].
func (d *schedule) Push(x any) {
	a, _ := x.(appointment)
	*d = append(*d, a)
	a.p.scheduled = int32(len(*d))
}

// Pop implements [heap.Interface].
func (d *schedule) Pop() any {
	last := len(*d) - 1
	(*d)[last].p.scheduled = 0
	*d = slices.Delete(*d, last, last+1)
	return nil
}
