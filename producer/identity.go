package producer

import (
	"context"
	"sync"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/sequence"
)

// identities holds the producer id and epoch that the partitions send under. It only ever goes on to
// newer ones, so that an identity that differs from the current one is older. Partitions follow
// lazily, each when nothing of it is undecided.
type identities struct {
	mu         sync.Mutex // guards what follows
	cur        openapi.ProducerID
	have       bool
	allocating bool // somebody asks for an id
}

// current is what new sequences begin under. It reports false if an id has to be allocated first.
func (s *identities) current() (openapi.ProducerID, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cur, s.have
}

// after gives an identity newer than id: an epoch that is higher, and above the given one, by no
// more than the decision to use it (KIP-360). If the epochs are used up, or another id is wanted,
// that has to be allocated first, which it reports by false.
func (s *identities) after(id openapi.ProducerID, above int64, newID bool) (openapi.ProducerID, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	above = max(s.cur.Epoch, above)
	switch {
	case newID && s.cur.PID != id.PID, !newID && s.cur != id: // another partition was first
	case newID || above >= sequence.Max:
		s.have = false
	case s.have:
		s.cur.Epoch = above + 1
	}
	return s.cur, s.have
}

func (s *identities) set(id openapi.ProducerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cur, s.have, s.allocating = id, true, false
}

// missing reports whether the caller has to allocate an id. It does so only once.
func (s *identities) missing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.have || s.allocating {
		return false
	}
	s.allocating = true
	return true
}

// allocate gets a producer id, unless that is under way, and wakes every partition. An id whose
// answer is lost is never used.
func (p *Producer) allocate() {
	if !p.ids.missing() {
		return
	}
	p.running.Go(func() {
		var id openapi.ProducerID
		err := retry(p.ctx, p.cfg.backoff, func() (err error) {
			id, err = p.client.AllocateProducer(p.ctx)
			return err
		})
		if err != nil {
			p.cancel(err)
			return
		}
		p.ids.set(id)
		for _, w := range p.everyPartition() {
			w.nudge()
		}
	})
}

// start is where a named producer goes on in a partition.
type start struct {
	seq   int64 // of the first record
	known int64 // the server has everything below this
	last  int64 // where the last batch that it remembers begins
}

// claim makes the producer the holder of its name.
func (p *Producer) claim() error {
	ctx, cancel := context.WithTimeout(p.ctx, p.cfg.maxBlock)
	defer cancel()
	var it openapi.Producer
	if err := retry(ctx, p.cfg.backoff, func() (err error) {
		it, err = p.client.ClaimProducer(ctx, p.cfg.name)
		return err
	}); err != nil {
		return err
	}
	if it.Epoch == nil {
		return &Error{Code: CodeForeignAnswer, Outcome: openapi.Unknown, Detail: "the server's answer for the producer's name has no epoch"}
	}
	p.ids.set(openapi.ProducerID{PID: it.PID, Epoch: *it.Epoch})
	for _, in := range it.Partitions {
		if in.NextSeq == nil {
			continue
		}
		s := start{seq: *in.NextSeq, known: *in.NextSeq, last: *in.NextSeq}
		if n := len(in.Recent); n > 0 {
			s.last = in.Recent[n-1].BaseSeq
		}
		p.starts[place{in.Topic, in.Partition}] = s
	}
	return nil
}

// Next is for programs that read a source which only grows, such as a file, and send its
// records in order to one partition. It returns how many records of the source to skip, including
// those that this producer has sent. Call it before the first Send to the partition. From then on,
// records of the topic that name no partition go to this one, and if Send does not take a record, the
// producer ends. It takes [WithName].
//
// The records that follow begin with the last batch that was stored under the name. The
// server compares that batch and does not store it again. If it differs, the source is another
// one: the producer stops with [CodeSequenceReused] or [CodeSequenceOverlap], and nothing is
// stored. So send that whole batch before you call Flush, with the same timestamps.
//
// A program that never calls Next adds to what is stored.
func (p *Producer) Next(topic string, partition int) int64 {
	at := place{topic, partition}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sources[topic] = partition
	s, ok := p.starts[at]
	if w := p.partitions[at]; w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		return s.seq + w.taken
	}
	if ok {
		s.seq = s.last
		p.starts[at] = s
	}
	return s.seq
}
