package bolt

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sync/semaphore"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/keyindex"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/fair"
	"github.com/oncelog/oncelog/store/journal"
)

var (
	_ store.Engine     = (*Store)(nil)
	_ store.Units      = (*Store)(nil)
	_ store.Topics     = (*Store)(nil)
	_ store.Catalog    = (*Store)(nil)
	_ store.Partitions = (*Store)(nil)
	_ store.Rolls      = (*Store)(nil)
	_ store.Producers  = (*Store)(nil)
	_ store.Expiry     = (*Store)(nil)
	_ store.Snapshots  = (*Store)(nil)
	_ store.Keys       = (*Store)(nil)
	_ store.Names      = (*Store)(nil)
	_ store.Consumers  = (*Store)(nil)
	_ store.Settings   = (*Store)(nil)
	_ store.Eraser     = (*Store)(nil)
	_ store.Tidier     = (*Store)(nil)
	_ store.Backups    = (*Store)(nil)
	_ store.Statistics = (*Store)(nil)
	_ store.Measured   = (*Store)(nil)
)

// Store is an open data directory. Make one with [Open].
type Store struct {
	opts     Options
	log      *slog.Logger
	path     string
	db       *bbolt.DB
	pageSize int
	journal  *journal.Journal
	clock    *clock.Clock
	ids      ids
	claims   sync.Map // member → *context.CancelFunc of its newest claim

	// gate is held for reading while a request is queued, and for writing to close the store. So
	// everything queued before is served, and nothing is queued after.
	gate    sync.RWMutex
	closing context.Context //nolint:containedctx // ends when the store closes
	close   context.CancelFunc
	queue   chan *request
	// Requests pass one of these gates before they are queued, and leave it with their answer.
	slow, quick, shared *fair.Gate
	queued              atomic.Int64 // bytes of the waiting requests
	finished            chan struct{}
	upkeep              sync.WaitGroup
	closed              func() error

	// mu guards the visible state: the following fields, and the partitions. Only the committer changes
	// it, so the committer can read it without the lock, except what a checkpoint changes when it ends:
	// recent events, snapshots and garbage.
	mu          sync.RWMutex
	history     uint32
	topics      map[string]*topic
	catalog     catalog
	due         schedule
	totals      totals
	lost        map[rowKey]*store.Error // rows of the file that cannot be used
	damages     []string                // what the start found to be damaged
	partitions  map[uint64]*partition   // by uid
	names       map[string]*name
	namedIDs    map[int64]*name
	namesOf     map[string]int // how many each owner has
	positions   int            // of all consumers; see countPositions
	positionsOf map[string]int // by owner
	keys        *keyindex.Index
	settings    settings
	generation  int64 // of the newest lease
	nextUID     uint64
	nextGarbage uint64
	garbage     []garbage
	time        clock.Row // as last written
	tokens      []byte
	backlog     backlog
	erasedAt    int64 // see keyErased
	recordBytes int64 // of all segments

	// committing means that there is a committer. Without one, as in a follower, whoever holds following takes its place.
	committing bool
	following  sync.Mutex

	// Only the committer uses these.
	group   *group
	pending *pending
	place   *Place // that a follower has reached; nil for others
	marked  bool   // whether the file says that the journal may have more

	saving  atomic.Pointer[saving]      // the running checkpoint, or nil
	failure atomic.Pointer[store.Error] // why nothing more is written
	full    atomic.Bool                 // whether free space is below the reserve, or the data above MaxBytes
	merging atomic.Bool                 // whether the merger of keys is running
	stuck   atomic.Bool                 // whether the disk has no room for a checkpoint, and much is pending
	refused atomic.Int64                // when the disk last had no room (ns)
	crowd   atomic.Pointer[places]      // who has named producers, if there are too many
	backup  sync.Mutex                  // held while a copy of the file exists
	// verifying lets one snapshot be verified at a time.
	verifying *semaphore.Weighted
	stats     stats

	tidier  tidier
	erasing *semaphore.Weighted // held by an erasure, and by a backup while it makes sure that it misses none
	writer  sync.Mutex          // held during each write transaction, and while pages are punched
	readers readers
	packs   records.Cache

	// When the running write to the journal and the one to the file began (ns), 0 if there is none.
	writing, savingSince atomic.Int64
}

func newStore(dir string, db *bbolt.DB, o Options) *Store {
	s := &Store{
		opts: o, log: o.Logger, path: dir, db: db, pageSize: db.Info().PageSize, clock: clock.New(o.Now, o.Steady),
		queue: make(chan *request, o.QueueLength), verifying: semaphore.NewWeighted(1), finished: make(chan struct{}),
		slow:    fair.NewGate(fair.Limits{Each: maxSlowPerPrincipal, All: maxSlow}),
		quick:   fair.NewGate(fair.Limits{Each: maxWorkPerPrincipal}),
		shared:  fair.NewGate(fair.Limits{Each: maxSharedWork / 2, All: maxSharedWork}),
		backlog: newBacklog(), tidier: tidier{wake: make(chan struct{}, 1), errands: make(chan func())},
		erasing: semaphore.NewWeighted(1), readers: readers{open: map[int64]int{}},
		group: newGroup(), pending: newPending(0),
		topics: map[string]*topic{}, lost: map[rowKey]*store.Error{}, partitions: map[uint64]*partition{},
		names: map[string]*name{}, namedIDs: map[int64]*name{}, namesOf: map[string]int{}, positionsOf: map[string]int{},
		ids: ids{open: map[string]*block{}}, settings: newSettings(),
	}
	closing, cancel := context.WithCancel(context.Background())
	s.closing, s.close = closing, func() { cancel(); s.settings.table.Close() }
	s.keys = s.newKeyIndex()
	s.closed = sync.OnceValue(s.shutdown)
	return s
}

// UnitParts lists the optional parts of units that Commit supports; see [store.Units].
func (s *Store) UnitParts() []string {
	return []string{"keys", "conditions", "transactions", "record-keys"}
}

// usable fails once the store is closing.
func (s *Store) usable() error {
	if s.closing.Err() != nil {
		return errDraining()
	}
	return nil
}

// lookTopic finds a topic and locks mu for reading. If it succeeds, the caller must unlock mu.
func (s *Store) lookTopic(name string) (*topic, error) {
	if err := s.usable(); err != nil {
		return nil, err
	}
	s.mu.RLock()
	t, err := s.topicNamed(name)
	if err != nil {
		s.mu.RUnlock()
	}
	return t, err
}

// look is like lookTopic, for a partition.
func (s *Store) look(name store.Partition) (*partition, error) {
	t, err := s.lookTopic(name.Topic)
	if err != nil {
		return nil, err
	}
	p, err := t.partition(name.Number)
	if err != nil {
		s.mu.RUnlock()
	}
	return p, err
}

// Bounds returns the ends of a partition; see [store.Engine].
func (s *Store) Bounds(_ context.Context, p store.Partition) (store.Bounds, error) {
	pt, err := s.look(p)
	if err != nil {
		return store.Bounds{}, err
	}
	defer s.mu.RUnlock()
	return pt.bounds(s.history), nil
}

// Wait returns when one of some partitions has grown; see [store.Engine].
func (s *Store) Wait(ctx context.Context, p store.Partition, offsets ...int64) error {
	parts, err := s.watched(p, offsets)
	if err != nil {
		return err
	}
	return s.wait(ctx, parts, offsets, true, nil)
}

// watched returns the partitions that the offsets belong to.
func (s *Store) watched(from store.Partition, offsets []int64) ([]*partition, error) {
	first, err := s.look(from)
	if err != nil {
		return nil, err
	}
	defer s.mu.RUnlock()
	for i, offset := range offsets {
		p, err := first.topic.partition(from.Number + i)
		if err == nil && p.damaged != nil && p.next() <= offset {
			err = p.damaged
		}
		if err != nil {
			return nil, err
		}
	}
	return first.topic.partitions[from.Number:][:len(offsets)], nil
}

// wait waits for partitions of one topic. With untilClosed, it fails at the end of a closed topic. It also returns when
// other is closed.
func (s *Store) wait(ctx context.Context, parts []*partition, offsets []int64, untilClosed bool, other <-chan struct{}) error {
	news := make(chan struct{}, 1)
	if len(parts) > 0 {
		s.mu.Lock()
		waitersFor(parts).add(news)
		s.mu.Unlock()
		defer func() {
			s.mu.Lock()
			waitersFor(parts).remove(news)
			s.mu.Unlock()
		}()
	}
	for {
		grown, gone, closed := false, false, false
		s.mu.RLock()
		for i, p := range parts {
			grown, gone, closed = grown || p.next() > offsets[i], gone || p.gone, p.topic.closed()
		}
		s.mu.RUnlock()
		switch {
		case gone:
			return store.UnknownTopic(parts[0].name.Topic)
		case grown:
			return nil
		case closed && untilClosed:
			return store.TopicClosed(parts[0].name.Topic)
		}
		select {
		case <-news:
		case <-other:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-s.closing.Done():
			return errDraining()
		}
	}
}

const (
	// tellRefused is how long Ready fails after the disk had no room. A quota, or a file system that
	// does not report its free space, can only be noticed by trying.
	tellRefused = 10 * time.Second
	// slowDisk is how long a write may take before Ready fails.
	slowDisk = 5 * time.Second
)

// Ready returns nil while appends are accepted.
func (s *Store) Ready() error {
	if err := s.usable(); err != nil {
		return err
	}
	now := time.Now().UnixNano()
	for _, since := range []*atomic.Int64{&s.writing, &s.savingSince} {
		if at := since.Load(); at != 0 && now-at > int64(slowDisk) {
			return store.Errorf(store.CodeStorageFailed, "the disk has not answered for %s", time.Duration(now-at).Round(time.Second))
		}
	}
	if at := s.refused.Load(); at != 0 && now-at < int64(tellRefused) && s.failed() == nil {
		return store.Errorf(store.CodeStorageFull, "the disk has no room for records; delete or trim topics, or make room on the disk")
	}
	return s.writable()
}

// failed returns why nothing more is written, or nil.
func (s *Store) failed() error {
	if f := s.failure.Load(); f != nil {
		return f
	}
	return nil
}

// writable returns why appends are refused, or nil.
func (s *Store) writable() error {
	if err := s.failed(); err != nil {
		return err
	}
	if s.full.Load() || s.stuck.Load() {
		return store.Errorf(store.CodeStorageFull, "the space for records is used up; delete or trim topics, or make room on the disk")
	}
	return nil
}

// fail notes that a write has failed. If the disk was full, nothing has been written. Otherwise it is
// unknown what is on the disk, because the system may treat pages as written that never reached it.
func (s *Store) fail(err error) error {
	if errors.Is(err, errNoRoom) && s.failed() == nil {
		s.refused.Store(time.Now().UnixNano())
		return &store.Error{Code: store.CodeStorageFull, Detail: "the disk has no room for this", Err: err}
	}
	failure := &store.Error{
		Code:   store.CodeStorageFailed,
		Detail: "a write to disk failed; the server accepts no writes until it is restarted",
		Err:    err,
	}
	if s.failure.CompareAndSwap(nil, failure) {
		s.log.Error("a write to disk failed; no more writes are accepted", slog.Any("error", err))
	}
	return s.failed()
}

// noSpace reports whether a transaction failed because the disk was full, without changing the store:
// the system refused to grow the file or to write to a free page. If an fsync reports a full disk, the
// state of the file is unknown. Such an error comes without the path of a file.
func noSpace(err error) bool {
	if errors.Is(err, berrors.ErrMaxSizeReached) || strings.HasPrefix(err.Error(), "file resize error") {
		return true // bbolt wraps the second as text
	}
	pe, ok := errors.AsType[*fs.PathError](err)
	return ok && pe.Op != "sync" && journal.IsFull(pe)
}
