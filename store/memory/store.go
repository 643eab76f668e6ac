package memory

import (
	"context"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/internal/settingtable"
)

var _ interface {
	store.Engine
	store.Units
	store.Topics
	store.Partitions
	store.Rolls
	store.Producers
	store.Expiry
	store.Snapshots
	store.Keys
	store.Names
	store.Consumers
	store.Settings
	store.Statistics
} = (*Store)(nil)

// Options of a [Store]. The zero value is ready for use.
type Options struct {
	// Now is the clock; nil means time.Now. It may jump: arrival times never go back.
	Now func() time.Time
	// MaxProducers bounds the producers that all partitions know, MaxTombstones what one
	// remembers of expired ones. 0: no bound.
	MaxProducers  int64
	MaxTombstones int
}

// Store is an engine that keeps everything in memory.
type Store struct {
	options Options

	mu      sync.Mutex    // guards everything below, and all that can be reached from there
	changed chan struct{} // closed and replaced by each call that changes something
	closed  bool
	claims  map[claimant]int // how often each has claimed
	stats   store.Stats

	settings settingtable.Table
	notices
	data
}

// data is what outlives a restart.
type data struct {
	clock      int64 // the newest time that was given out, in milliseconds since 1970
	topics     map[string]*topic
	topicIDs   int64 // topics ever created
	partitions int64 // and partitions
	nextPID    int64
	owners     map[int64]string // of producer ids that have one
	names      map[string]*name
	deleted    map[int64]bool // ids of names that were deleted
	generation int64          // of the newest lease of any consumer
}

// Open gives an empty store.
func Open(o Options) *Store {
	return open(o, data{
		topics: map[string]*topic{}, owners: map[int64]string{}, names: map[string]*name{}, deleted: map[int64]bool{},
	})
}

func open(o Options, d data) *Store {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Store{options: o, changed: make(chan struct{}), claims: map[claimant]int{}, data: d}
}

// Restart closes the store, or with kill drops it as it is, and gives one that has all its data.
func (s *Store) Restart(kill bool) *Store {
	if !kill {
		_ = s.Close()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.settings.Close()
	s.wake()
	next := open(s.options, s.data)
	settings, _ := s.settings.All()
	next.settings.Put(settings...)
	return next
}

// enter takes the lock for one call, which must leave. It fails without the lock
// when the call is cancelled already or the store closed.
func (s *Store) enter(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return draining()
	}
	s.tick()
	return nil
}

func (s *Store) leave() { s.mu.Unlock() }

func (s *Store) tick() { s.clock = max(s.clock, s.options.Now().UnixMilli()) }

// on enters for a call that concerns one partition.
func (s *Store) on(ctx context.Context, name store.Partition, call func(p *partition) error) error {
	if err := s.enter(ctx); err != nil {
		return err
	}
	defer s.leave()
	p, err := s.find(name)
	if err != nil {
		return err
	}
	return call(p)
}

// wake lets all that wait look again.
func (s *Store) wake() {
	close(s.changed)
	s.changed = make(chan struct{})
}

func draining() error { return store.Errorf(store.CodeDraining, "the store is closing") }

func fromMillis(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

// Wait blocks until the high watermark of one of the partitions is above its offset.
func (s *Store) Wait(ctx context.Context, p store.Partition, offsets ...int64) error {
	first := make([]*partition, len(offsets))
	for {
		if err := s.enter(ctx); err != nil {
			return err
		}
		above, err := s.above(p, offsets, first)
		changed := s.changed
		s.leave()
		if above || err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// above reports whether there is something behind one of the offsets. first are their partitions
// as they were at first.
func (s *Store) above(name store.Partition, offsets []int64, first []*partition) (above bool, err error) {
	for i, offset := range offsets {
		p, err := s.find(store.Partition{Topic: name.Topic, Number: name.Number + i})
		if err != nil {
			return false, err
		}
		if first[i] != nil && first[i] != p {
			return false, store.Errorf(store.CodeUnknownTopic, "topic %q has been deleted and created again", p.topic.Name)
		}
		first[i] = p
		above = above || p.next > offset
	}
	if !above && len(first) > 0 && first[0].topic.closed() {
		return false, store.TopicClosed(name.Topic)
	}
	return above, nil
}

// InitProducer gives the ids 0, 1, 2, …
func (s *Store) InitProducer(ctx context.Context, owner string) (store.ProducerID, error) {
	if err := store.CheckOwner(owner); err != nil {
		return store.ProducerID{}, err
	}
	if err := s.enter(ctx); err != nil {
		return store.ProducerID{}, err
	}
	defer s.leave()
	id := s.nextPID
	s.nextPID++
	if owner != "" {
		s.owners[id] = owner
	}
	return store.ProducerID{ID: id}, nil
}

// Ready fails once the store is closed.
func (s *Store) Ready() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return draining()
	}
	return nil
}

// Stats gives the counters. Nothing is on disk here.
func (s *Store) Stats() store.Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats := s.stats
	stats.DiskFree, stats.MaxProducers = -1, s.options.MaxProducers
	for _, p := range s.all() {
		stats.Producers += int64(p.live())
		stats.Tombstones += int64(len(p.producers) - p.live())
	}
	return stats
}

// Close takes the snapshots that are due and refuses all calls from then on.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.tick()
	for _, p := range s.all() {
		if p.changedSinceSnapshot() {
			s.snapshot(p, store.SnapshotShutdown)
		}
	}
	s.closed = true
	s.settings.Close()
	s.wake()
	return nil
}
