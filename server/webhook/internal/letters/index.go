package letters

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
)

// MaxLetters is the maximum number of dead letters that the in-memory index of one topic holds.
const MaxLetters = 100_000

// These errors report that an index stopped reading its dead-letter topic because it reached a limit.
var (
	ErrTooMany  = errors.New("the topic has more letters than an index keeps")
	ErrNoMemory = errors.New("the memory for dead letters is used up")
)

// Snapshot is an immutable view of the indexed dead letters of one dead-letter topic. The zero value represents
// an empty topic that has been read completely.
type Snapshot struct {
	topic, topicID  string
	partitions      []indexedPartition
	byOrigin        map[string][]*Letter // keyed by the original record's topic, and sorted by compareLetters
	count           int
	bytes           int64
	incompleteErr   error // why the topic has not been read to its end; nil if it has
	incompleteSince time.Time
}

// indexedPartition holds the dead letters that have been read so far from one partition of a dead-letter topic.
type indexedPartition struct {
	earliest, next int64
	letters        []*Letter // sorted by offset in the dead-letter topic
	holesEnd       int64     // one past the highest offset known to have no record; 0 if there is no gap
}

// skipGapTo advances the read position to offset, and remembers that the skipped offsets hold no records.
func (p *indexedPartition) skipGapTo(offset int64) {
	if offset > p.next {
		p.next, p.holesEnd = offset, offset
	}
}

// lettersBetween returns the dead letters stored at offsets strictly between after and before.
func (p *indexedPartition) lettersBetween(after, before int64) []*Letter {
	rest := p.letters[sort.Search(len(p.letters), func(i int) bool { return p.letters[i].Stored.Offset > after }):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].Stored.Offset >= before })]
}

// Unread reports since when, and why, the index has not read its dead-letter topic to the end. The error is nil
// if the snapshot is complete.
func (s *Snapshot) Unread() (since time.Time, why error) { return s.incompleteSince, s.incompleteErr }

// LastHole returns the highest offset in a partition that is known to hold no record, or -1 if there is none. A
// dead letter may have been erased at that offset.
func (s *Snapshot) LastHole(partition int) int64 {
	if partition >= len(s.partitions) {
		return -1
	}
	return s.partitions[partition].holesEnd - 1
}

// Source creates dead-letter indexes, and holds the storage engine, record reader and memory budget that they
// share.
type Source struct {
	engine store.Engine
	reader *pages.Reader
	memory memoryBudget
}

// NewSource returns a Source whose dead-letter indexes together use at most memory bytes.
func NewSource(engine store.Engine, memory int64) *Source {
	return &Source{engine: engine, reader: pages.NewReader(engine, memory/4), memory: memoryBudget{limit: memory, callers: map[string]callerMemoryUsage{}}}
}

// Index is an in-memory index of the dead letters in one dead-letter topic. [Index.CatchUp] brings it up to
// date. It is safe for concurrent use.
type Index struct {
	source   *Source
	caller   string        // the principal that is charged for the index's memory
	updating chan struct{} // semaphore of size 1 that serializes CatchUp and Close
	closed   bool          // guarded by the updating semaphore
	current  atomic.Pointer[Snapshot]

	mu     sync.Mutex
	erased []Position // erased dead letters that the next CatchUp removes from the index
	stale  bool       // if true, the next CatchUp rebuilds the index from scratch
}

// NewIndex returns an empty index of a dead-letter topic. Its memory is charged to the principal named by
// caller.
func (s *Source) NewIndex(topic, caller string) *Index {
	x := &Index{source: s, caller: caller, updating: make(chan struct{}, 1)}
	x.current.Store(&Snapshot{topic: topic, incompleteErr: context.DeadlineExceeded, incompleteSince: time.Now()})
	return x
}

// Snapshot returns the dead letters that the index has read so far. It does not block.
func (x *Index) Snapshot() *Snapshot { return x.current.Load() }

// Invalidate makes the next [Index.CatchUp] discard the index and read the whole topic again.
func (x *Index) Invalidate() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.stale = true
}

// Forget makes the next [Index.CatchUp] remove the erased dead letters at the given positions of the
// dead-letter topic. It only queues the positions, so many small erasures cost no more than one large erasure.
func (x *Index) Forget(erased []Position) {
	x.mu.Lock()
	defer x.mu.Unlock()
	// If more erased positions are queued than the index can hold, rebuild the index instead. That costs no
	// more, and keeps the queue bounded.
	if x.erased = append(x.erased, erased...); len(x.erased) > MaxLetters {
		x.erased, x.stale = nil, true
	}
}

// takePendingErasures returns and clears the erased positions queued by Forget and the rebuild flag set by
// Invalidate.
func (x *Index) takePendingErasures() (erased []Position, stale bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	erased, stale = x.erased, x.stale
	x.erased, x.stale = nil, false
	return erased, stale
}

// Close empties the index and releases its share of the memory budget. Later calls to [Index.CatchUp] read
// nothing.
func (x *Index) Close() {
	x.updating <- struct{}{}
	defer func() { <-x.updating }()
	last := x.Snapshot()
	x.source.memory.release(x.caller, last.bytes, last.bytes)
	x.closed = true
	x.current.Store(&Snapshot{topic: last.topic, incompleteErr: context.Canceled, incompleteSince: time.Now()})
}

// CatchUp adds new dead letters to the index, removes deleted ones, and returns the resulting snapshot. If ctx
// ends or the engine fails first, the snapshot holds what was read until then and is marked incomplete.
func (x *Index) CatchUp(ctx context.Context) *Snapshot {
	select {
	case x.updating <- struct{}{}:
		defer func() { <-x.updating }()
	case <-ctx.Done():
		behind := *x.Snapshot()
		behind.incompleteErr = ctx.Err()
		return &behind
	}
	last := x.Snapshot()
	if x.closed {
		return last
	}
	u := snapshotBuilder{Snapshot: *last, source: x.source, caller: x.caller}
	u.partitions = slices.Clone(u.partitions)
	if erased, stale := x.takePendingErasures(); stale {
		u.reset(u.topicID)
	} else {
		u.dropErased(erased)
	}
	u.incompleteErr = u.readTopic(ctx)
	if !u.changed && errors.Is(u.incompleteErr, last.incompleteErr) {
		// Nothing changed. Return the same snapshot pointer, so that counts that callers have cached for it
		// stay valid.
		return last
	}
	if u.mergeAddedLetters(); last.incompleteErr == nil {
		u.incompleteSince = time.Now()
	}
	next := u.Snapshot
	x.current.Store(&next)
	return &next
}

// A snapshotBuilder builds the next snapshot of a dead-letter index. It copies on write, because readers may
// still be using the previous snapshot.
type snapshotBuilder struct {
	Snapshot
	source  *Source
	caller  string
	added   []*Letter // newly read dead letters that have not been merged into byOrigin yet
	changed bool
}

func (b *snapshotBuilder) reset(topicID string) {
	b.source.memory.release(b.caller, b.bytes, b.bytes)
	b.Snapshot = Snapshot{topic: b.topic, topicID: topicID, incompleteSince: b.incompleteSince}
	b.added, b.changed = nil, true
}

func (b *snapshotBuilder) readTopic(ctx context.Context) error {
	t, err := b.source.engine.Topic(ctx, b.topic)
	if code := store.CodeOf(err); err != nil && code != store.CodeUnknownTopic && code != store.CodeTopicDeleting {
		return err
	}
	// Start over if the topic is new to the index, recreated or deleted. For a deleted topic, t has no ID and
	// no partitions.
	if t.ID != b.topicID {
		b.reset(t.ID)
	}
	b.partitions = append(b.partitions, make([]indexedPartition, max(0, t.Partitions-len(b.partitions)))...)
	ends, err := b.dropTrimmed(ctx)
	// If the index was full and nothing has been removed from it, reading the next page again would be wasted
	// work.
	if !b.changed && errors.Is(b.incompleteErr, ErrTooMany) {
		return ErrTooMany
	}
	// Continue after an error, so that one unavailable partition does not hide the dead letters in the other
	// partitions.
	for number, end := range ends {
		err = cmp.Or(b.readPartition(ctx, number, end), err)
	}
	return err
}

// dropTrimmed removes trimmed dead letters from the index. It returns each partition's high watermark, or 0 for
// a partition whose bounds cannot be read.
func (b *snapshotBuilder) dropTrimmed(ctx context.Context) (ends []int64, err error) {
	ends = make([]int64, len(b.partitions))
	gone := map[*Letter]bool{}
	for number := range b.partitions {
		bounds, failed := b.source.engine.Bounds(ctx, store.Partition{Topic: b.topic, Number: number})
		p := &b.partitions[number]
		if ends[number], err = bounds.HighWatermark, cmp.Or(err, failed); bounds.Earliest <= p.earliest {
			continue
		}
		for _, l := range p.lettersBetween(-1, bounds.Earliest) {
			gone[l] = true
		}
		p.earliest, p.next, b.changed = bounds.Earliest, max(p.next, bounds.Earliest), true
	}
	b.dropLetters(gone)
	return ends, err
}

// dropErased removes the dead letters at the given positions from the index. Positions that have not been
// indexed yet need no action, because reads skip erased records.
func (b *snapshotBuilder) dropErased(erased []Position) {
	gone := map[*Letter]bool{}
	for _, at := range erased {
		if at.Partition < len(b.partitions) {
			p := &b.partitions[at.Partition]
			for _, l := range p.lettersBetween(at.Offset-1, at.Offset+1) {
				gone[l] = true
				p.holesEnd = max(p.holesEnd, at.Offset+1)
			}
		}
	}
	b.dropLetters(gone)
}

// dropLetters removes dead letters from the index and returns their memory to the budget.
func (b *snapshotBuilder) dropLetters(gone map[*Letter]bool) {
	if len(gone) == 0 {
		return
	}
	without := func(all []*Letter) []*Letter {
		return slices.DeleteFunc(slices.Clone(all), func(l *Letter) bool { return gone[l] })
	}
	for number := range b.partitions {
		b.partitions[number].letters = without(b.partitions[number].letters)
	}
	kept := map[string][]*Letter{}
	for topic, all := range b.byOrigin {
		if rest := without(all); len(rest) > 0 {
			kept[topic] = rest
		}
	}
	var freed int64
	for l := range gone {
		freed += l.estimatedBytes()
	}
	b.source.memory.release(b.caller, b.bytes, freed)
	b.byOrigin, b.count, b.bytes, b.changed = kept, b.count-len(gone), b.bytes-freed, true
}

func (b *snapshotBuilder) readPartition(ctx context.Context, number int, end int64) error {
	for p := &b.partitions[number]; p.next < end; {
		if err := ctx.Err(); err != nil {
			return err
		}
		from := p.next
		page, release, err := b.source.reader.Read(ctx, b.topic, store.Partition{Topic: b.topic, Number: number}, from)
		if err != nil {
			return err
		}
		var full error
		_, err = pages.Each(&page, from, func(r *pages.Record) bool {
			p.skipGapTo(r.Offset)
			if full = b.addIfDeadLetter(number, r); full == nil {
				p.next, b.changed = r.Offset+1, true
			}
			return full == nil
		})
		release()
		// Stop on an error, or if the read made no progress. On Kafka, an open transaction can keep reads from
		// reaching the high watermark.
		if err = cmp.Or(err, full); err != nil || page.End(from) == from {
			return err
		}
		p.skipGapTo(page.End(from))
		b.changed = true
	}
	return nil
}

// addIfDeadLetter adds a record to the index if its headers identify it as a dead letter. It fails if the index
// has reached its count or memory limit.
func (b *snapshotBuilder) addIfDeadLetter(number int, r *pages.Record) error {
	headers, ok := Parse(r.Headers)
	if !ok {
		return nil
	}
	l := &Letter{Headers: headers, Stored: Position{Partition: number, Offset: r.Offset}, AtMs: r.AppendedAt.UnixMilli(), fingerprint: fingerprintRecord(&r.Record)}
	if b.count >= MaxLetters {
		return ErrTooMany
	}
	if !b.source.memory.tryReserve(b.caller, b.bytes, l.estimatedBytes()) {
		return ErrNoMemory
	}
	b.count, b.bytes = b.count+1, b.bytes+l.estimatedBytes()
	for _, text := range l.stringFields() {
		*text = strings.Clone(*text) // a substring would keep its whole backing string in memory
	}
	b.partitions[number].letters = append(b.partitions[number].letters, l)
	b.added = append(b.added, l)
	return nil
}

func (l *Letter) stringFields() [5]*string {
	return [5]*string{&l.Topic, &l.Error, &l.Consumer, &l.ID, &l.Answer}
}

// estimatedBytes returns roughly how much memory a dead letter takes in an index.
func (l *Letter) estimatedBytes() int64 {
	bytes := 176 // fixed overhead of the Letter struct and the index's pointers to it
	for _, text := range l.stringFields() {
		bytes += len(*text)
	}
	return int64(bytes)
}

// mergeAddedLetters merges the newly read dead letters into the sorted lists in byOrigin.
func (b *snapshotBuilder) mergeAddedLetters() {
	added := map[string][]*Letter{}
	for _, l := range b.added {
		added[l.Topic] = append(added[l.Topic], l)
	}
	all := map[string][]*Letter{}
	maps.Copy(all, b.byOrigin)
	for topic, more := range added {
		slices.SortFunc(more, compareLetters)
		all[topic] = mergeSortedLetters(all[topic], more)
	}
	b.byOrigin = all
}

// mergeSortedLetters merges two sorted lists of dead letters into a new list. It is optimized for a short
// second list.
func mergeSortedLetters(old, more []*Letter) []*Letter {
	out := make([]*Letter, 0, len(old)+len(more))
	for _, l := range more {
		at, _ := slices.BinarySearchFunc(old, l, compareLetters)
		out, old = append(append(out, old[:at]...), l), old[at:]
	}
	return append(out, old...)
}
