package repeat

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/sequence"
)

// searchKey is what is searched for: an append to a topic as it is now.
type searchKey struct {
	topicID   string
	partition int
	producer  store.ProducerSeq
	digest    sequence.Digest // with that of the positions
}

// search is how far the comparison of an old append has come. All it knows stays true, because a
// log only grows at one end and shrinks at the other.
//
// The sequences of a producer rise with the offsets. So it halves the stretch in which a sequence
// can be, and passes over the batches of others at each place.
type search struct {
	seq      int64 // the first one that has not been compared
	from, to int64 // offsets between which its record is, if next does not have it
	next     store.RecentBatch
	// probe is where the producer's next batch is being looked for, and none begins between it
	// and at. at is −1 when there is no probe.
	probe, at int64
}

// compareOld compares the appends of a unit that were taken for old repeats with what is kept of
// the stored ones. Each append has a turn of its own, because a unit with many can take seconds.
func (e *Engine) compareOld(ctx context.Context, u *store.Unit, acks []store.Ack) error {
	work, committed := e.work, u.Committed()
	for i := range acks {
		if !forgotten(acks[i]) {
			continue
		}
		original, err := e.compare(ctx, u.Principal, &u.Appends[i], committed, &work)
		if err != nil {
			return err
		}
		if original >= 0 {
			at := u.Appends[i].Attempt()
			refusal := store.Refusal(&sequence.State{}, sequence.Verdict{
				Kind: sequence.Reused, Original: sequence.Remembered{BaseOffset: original},
			}, at)
			if len(u.Appends)+len(u.Positions) > 1 {
				refusal.Pointer = fmt.Sprintf("/appends/%d", i)
			}
			return refusal
		}
	}
	return nil
}

// compare returns the offset of the first kept batch that has sequences of an append with other
// records, or with other positions, −1 if there is none.
func (e *Engine) compare(ctx context.Context, principal string, a *store.Append, committed sequence.Digest, work *int) (int64, error) {
	leave, err := e.enter(ctx, principal)
	if err != nil {
		return 0, err
	}
	defer leave()
	b, err := e.Bounds(ctx, a.Partition)
	if err != nil {
		return 0, err
	}
	p, err := e.producers.PartitionProducer(ctx, a.Partition, a.Producer.ID)
	if store.CodeOf(err) == store.CodeUnknownProducerID || err == nil && p.Epoch != a.Producer.Epoch {
		return 0, later() // that has just changed, and the engine will say what it means
	}
	if err != nil {
		return 0, err
	}
	recent := append(p.Recent, store.RecentBatch{BaseSeq: p.NextSeq, LastSeq: math.MaxInt64, BaseOffset: b.HighWatermark}) // the one to come
	key := searchKey{b.TopicID, a.Partition.Number, *a.Producer, a.Batch.Digest.Plus(committed)}
	s := e.searches[key]
	if s == nil {
		s = &search{seq: a.Producer.BaseSeq}
		s.begin(recent)
	}
	c := comparison{
		search: s, engine: e, append: a, committed: committed, recent: recent, earliest: b.Earliest, work: work, mineAt: a.Producer.BaseSeq,
	}
	original, err := c.run(ctx)
	delete(e.searches, key)
	if store.CodeOf(err) == store.CodeCommitTimeout {
		for old := range e.searches {
			if len(e.searches) < maxSearches {
				break
			}
			delete(e.searches, old)
		}
		e.searches[key] = s
	}
	return original, err
}

// begin starts to search for seq below the batches that the engine remembers.
func (s *search) begin(recent []store.RecentBatch) {
	s.at = -1
	i := slices.IndexFunc(recent, func(b store.RecentBatch) bool { return b.LastSeq >= s.seq })
	s.next, s.to = recent[i], recent[i].BaseOffset
	if s.next.BaseSeq <= s.seq {
		s.to = s.from
	}
}

// comparison is the part of a search that one request does.
type comparison struct {
	*search
	engine    *Engine
	append    *store.Append
	committed sequence.Digest // of the positions
	recent    []store.RecentBatch
	earliest  int64
	work      *int // bytes that may still be read

	mine   batch.Reader // of the append; its next record has the sequence mineAt
	mineAt int64
}

func (c *comparison) run(ctx context.Context) (original int64, err error) {
	if err := c.mine.ResetVerified(c.append.Batch.Bytes); err != nil {
		return 0, err
	}
	last := c.append.Attempt().LastSeq()
	for c.seq <= last {
		if err := c.find(ctx); err != nil {
			return 0, err
		}
		if c.next.BaseSeq > last {
			break // what was stored of the rest is gone
		}
		same, err := c.compareNext(ctx, last)
		if err != nil {
			return 0, err
		}
		if !same {
			return c.next.BaseOffset, nil
		}
		c.seq, c.from = c.next.LastSeq+1, c.next.BaseOffset+c.next.LastSeq-c.next.BaseSeq+1
		c.begin(c.recent)
	}
	return -1, nil
}

// headerBytes is about what an engine reads to give a header.
const headerBytes = 128

// find makes next the first kept batch that ends at or above seq.
func (c *comparison) find(ctx context.Context) error {
	c.from = max(c.from, c.earliest)
	if c.at < c.from {
		c.at = -1
	}
	limit := 8
	for c.from < c.to {
		if c.at < 0 {
			c.probe = c.from + (c.to-c.from)/2
			c.at = c.probe
			limit = 8
		}
		if err := c.mayRead(ctx); err != nil {
			return err
		}
		headers, err := c.engine.partitions.Headers(ctx, c.append.Partition, c.at, limit)
		if err != nil {
			return trimmed(err)
		}
		*c.work -= headerBytes * len(headers)
		c.narrow(headers, c.append.Producer)
		limit = min(2*limit, 1024)
	}
	return nil
}

// narrow takes over what the batches from at on say.
func (s *search) narrow(headers []store.BatchHeader, of *store.ProducerSeq) {
	for _, h := range headers {
		if h.BaseOffset >= s.to {
			break
		}
		s.at = h.LastOffset + 1
		if h.Producer == nil || h.Producer.ID != of.ID {
			continue
		}
		last := h.Producer.BaseSeq + int64(h.Count()) - 1
		switch {
		case h.Producer.Epoch < of.Epoch:
			s.from = s.at
		case last < s.seq:
			s.from = s.at + s.seq - last - 1 // the records in between need room
		default:
			s.next = store.RecentBatch{BaseSeq: h.Producer.BaseSeq, LastSeq: last, BaseOffset: h.BaseOffset}
			s.to = min(s.probe, h.BaseOffset)
			if s.next.BaseSeq <= s.seq {
				s.to = s.from // this is it
			}
		}
		s.at = -1
		return
	}
	if s.at >= s.to {
		s.to, s.at = s.probe, -1
	}
}

// compareNext compares the records that the append and the next batch have in common.
func (c *comparison) compareNext(ctx context.Context, last int64) (same bool, err error) {
	b := c.next
	if b.BaseOffset+b.LastSeq-b.BaseSeq < c.earliest {
		return true, nil // it is gone
	}
	if err := c.mayRead(ctx); err != nil {
		return false, err
	}
	offset := max(b.BaseOffset, c.earliest)
	r, err := c.engine.Read(ctx, store.Read{Partition: c.append.Partition, Offset: offset, MaxRecords: 1, MaxBytes: 1})
	if err != nil || len(r.Batches) == 0 {
		return err == nil, trimmed(err) // only holes are left
	}
	stored := r.Batches[0].Bytes
	*c.work -= len(stored)
	if r.Batches[0].BaseOffset > offset || r.Batches[0].Erased > 0 {
		return true, nil // a batch that has lost records to an erasure or a trim counts as gone, too
	}
	whole, err := batch.Parse(stored)
	if err != nil {
		return false, err
	}
	if judged := r.Batches[0].Digest; judged != whole.Digest.Plus(c.committed) && judged != (sequence.Digest{}) {
		return false, nil
	}
	if whole.Digest == c.append.Batch.Digest && b.BaseSeq == c.append.Producer.BaseSeq && b.LastSeq == last {
		return true, nil
	}
	var theirs batch.Reader
	if err := theirs.ResetVerified(stored); err != nil {
		return false, err
	}
	from, to := max(c.seq, b.BaseSeq), min(last, b.LastSeq)
	if err := skip(&theirs, from-b.BaseSeq); err != nil {
		return false, err
	}
	if err := skip(&c.mine, from-c.mineAt); err != nil {
		return false, err
	}
	c.mineAt = to + 1
	return sameRecords(&c.mine, &theirs, to-from+1)
}

// mayRead fails when the request has done enough, or nobody waits for it any more.
func (c *comparison) mayRead(ctx context.Context) error {
	if *c.work <= 0 {
		return later()
	}
	return ctx.Err()
}

// trimmed asks for another try if what was about to be read has just been removed.
func trimmed(err error) error {
	if store.CodeOf(err) == store.CodeRecordsTrimmed {
		return later()
	}
	return err
}
