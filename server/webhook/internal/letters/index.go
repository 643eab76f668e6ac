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

// MaxDeadLetters is the maximum number of dead letters that the in-memory index of one topic holds.
const MaxDeadLetters = 100_000

// These errors report that an index stopped reading its dead-letter topic because it reached a limit.
var (
	ErrTooMany  = errors.New("the topic has more letters than an index keeps")
	ErrNoMemory = errors.New("the memory for dead letters is used up")
)

// Snapshot is an immutable view of the indexed dead letters of one dead-letter topic. The zero value represents
// an empty topic that has been read completely.
type Snapshot struct {
	topic, topicID string
	partitions     []partitionIndex
	// byOriginalTopic groups the dead letters by the topic of the record that failed. Each list is sorted by
	// that record's partition and offset.
	byOriginalTopic map[string][]*DeadLetter
	count           int
	bytes           int64
	incompleteErr   error // why the topic has not been read to its end; nil if it has
	incompleteSince time.Time
}

// partitionIndex holds the dead letters that have been read so far from one partition of a dead-letter topic.
type partitionIndex struct {
	earliest, next int64
	deadLetters    []*DeadLetter // sorted by offset in the dead-letter topic
	lastGapEnd     int64         // end (exclusive) of the last gap in the partition's offsets; 0 if there is no gap
}

// skipOffsetGap advances the read position to offset, and remembers that the skipped offsets hold no records.
func (p *partitionIndex) skipOffsetGap(offset int64) {
	if offset > p.next {
		p.next, p.lastGapEnd = offset, offset
	}
}

// deadLettersBetweenOffsets returns the dead letters stored at offsets strictly between after and before.
func (p *partitionIndex) deadLettersBetweenOffsets(after, before int64) []*DeadLetter {
	first := sort.Search(len(p.deadLetters), func(i int) bool { return p.deadLetters[i].Stored.Offset > after })
	rest := p.deadLetters[first:]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].Stored.Offset >= before })]
}

// Incomplete returns the error that kept the index from reading its dead-letter topic to the end, and the time
// at which the index fell behind. The error is nil if the whole topic has been read.
func (s *Snapshot) Incomplete() (since time.Time, why error) {
	return s.incompleteSince, s.incompleteErr
}

// LastGapOffset returns the highest offset that was found to be missing from a partition of the dead-letter
// topic, or -1 if there are no gaps. A gap may mean that a dead letter was erased.
func (s *Snapshot) LastGapOffset(partition int) int64 {
	if partition >= len(s.partitions) {
		return -1
	}
	return s.partitions[partition].lastGapEnd - 1
}

// IndexFactory creates dead-letter indexes, and holds the storage engine, record reader and memory budget that they
// share.
type IndexFactory struct {
	engine store.Engine
	reader *pages.Reader
	memory memoryBudget
}

// NewIndexFactory returns a factory whose dead-letter indexes share a budget of memory bytes.
func NewIndexFactory(engine store.Engine, memory int64) *IndexFactory {
	return &IndexFactory{
		engine: engine,
		reader: pages.NewReader(engine, memory/4),
		memory: memoryBudget{limit: memory, usageByPrincipal: map[string]principalMemoryUsage{}},
	}
}

// Index is an in-memory index of the dead letters in one dead-letter topic. [Index.CatchUp] brings it up to
// date. It is safe for concurrent use.
type Index struct {
	factory   *IndexFactory
	principal string        // the principal that is charged for the index's memory
	updating  chan struct{} // semaphore of size 1 that serializes CatchUp and Close
	closed    bool          // guarded by the updating semaphore
	current   atomic.Pointer[Snapshot]

	mu           sync.Mutex
	erased       []Position // erased dead letters that the next CatchUp removes from the index
	needsRebuild bool       // if true, the next CatchUp rebuilds the index from scratch
}

// NewIndex returns an empty index of a dead-letter topic. The index counts against the given principal's share
// of the memory budget.
func (f *IndexFactory) NewIndex(topic, principal string) *Index {
	x := &Index{factory: f, principal: principal, updating: make(chan struct{}, 1)}
	x.current.Store(&Snapshot{topic: topic, incompleteErr: context.DeadlineExceeded, incompleteSince: time.Now()})
	return x
}

// Snapshot returns the dead letters that the index has read so far. It does not block.
func (x *Index) Snapshot() *Snapshot { return x.current.Load() }

// Invalidate makes the next [Index.CatchUp] discard the index and read the whole topic again.
func (x *Index) Invalidate() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.needsRebuild = true
}

// RemoveErased makes the next [Index.CatchUp] remove the erased dead letters at the given positions of the
// dead-letter topic. It only queues the positions, so many small erasures cost no more than one large erasure.
func (x *Index) RemoveErased(erased []Position) {
	x.mu.Lock()
	defer x.mu.Unlock()
	// Keep the queue of pending removals bounded. Once it is longer than a full index, rebuilding the index is
	// just as cheap, so drop the queue and request a rebuild.
	x.erased = append(x.erased, erased...)
	if len(x.erased) > MaxDeadLetters {
		x.erased, x.needsRebuild = nil, true
	}
}

// takePendingErasures returns the positions of the erased dead letters that still have to be removed from the
// index, and whether a full rebuild was requested. It resets both.
func (x *Index) takePendingErasures() (erased []Position, needsRebuild bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	erased, needsRebuild = x.erased, x.needsRebuild
	x.erased, x.needsRebuild = nil, false
	return erased, needsRebuild
}

// Close empties the index and releases its share of the memory budget. Later calls to [Index.CatchUp] read
// nothing.
func (x *Index) Close() {
	x.updating <- struct{}{}
	defer func() { <-x.updating }()
	last := x.Snapshot()
	x.factory.memory.release(x.principal, last.bytes, last.bytes)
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

	u := indexUpdater{Snapshot: *last, factory: x.factory, principal: x.principal}
	u.partitions = slices.Clone(u.partitions)
	if erased, stale := x.takePendingErasures(); stale {
		u.resetIndex(u.topicID)
	} else {
		u.removeErasedDeadLetters(erased)
	}

	u.incompleteErr = u.syncIndexWithTopic(ctx)
	if !u.changed && errors.Is(u.incompleteErr, last.incompleteErr) {
		// Nothing changed, so return the previous snapshot. Callers compare snapshot pointers to decide whether
		// they must count the dead letters again.
		return last
	}

	u.mergeNewDeadLetters()
	if last.incompleteErr == nil {
		u.incompleteSince = time.Now()
	}
	next := u.Snapshot
	x.current.Store(&next)
	return &next
}

// An indexUpdater builds the next snapshot of a dead-letter index. It copies on write, because readers may
// still be using the previous snapshot.
type indexUpdater struct {
	Snapshot
	factory   *IndexFactory
	principal string
	added     []*DeadLetter // newly read dead letters that are not in the snapshot's sorted lists yet
	changed   bool
}

func (u *indexUpdater) resetIndex(topicID string) {
	u.factory.memory.release(u.principal, u.bytes, u.bytes)
	u.Snapshot = Snapshot{topic: u.topic, topicID: topicID, incompleteSince: u.incompleteSince}
	u.added, u.changed = nil, true
}

func (u *indexUpdater) syncIndexWithTopic(ctx context.Context) error {
	t, err := u.factory.engine.Topic(ctx, u.topic)
	if code := store.CodeOf(err); err != nil && code != store.CodeUnknownTopic && code != store.CodeTopicDeleting {
		return err
	}

	// Reset the index if the topic ID has changed. That happens on the first read, and after the topic was
	// recreated or deleted (t is then the zero value).
	if t.ID != u.topicID {
		u.resetIndex(t.ID)
	}
	u.partitions = append(u.partitions, make([]partitionIndex, max(0, t.Partitions-len(u.partitions)))...)

	ends, err := u.removeTrimmedDeadLetters(ctx)
	// The index was already full and nothing has been removed from it, so there is no point in reading more
	// dead letters.
	if !u.changed && errors.Is(u.incompleteErr, ErrTooMany) {
		return ErrTooMany
	}
	// Continue after an error, so that one unavailable partition does not hide the dead letters in the other
	// partitions.
	for number, end := range ends {
		err = cmp.Or(u.indexPartitionUpTo(ctx, number, end), err)
	}
	return err
}

// removeTrimmedDeadLetters removes trimmed dead letters from the index. It returns each partition's high
// watermark, or 0 for a partition whose bounds cannot be read.
func (u *indexUpdater) removeTrimmedDeadLetters(ctx context.Context) (highWatermarks []int64, err error) {
	highWatermarks = make([]int64, len(u.partitions))
	gone := map[*DeadLetter]bool{}
	lookup := store.NewBoundsLookup(u.factory.engine, u.topic)
	for number := range u.partitions {
		bounds, failed := lookup.Of(ctx, number)
		err = cmp.Or(err, failed)
		highWatermarks[number] = bounds.HighWatermark

		p := &u.partitions[number]
		if bounds.Earliest <= p.earliest {
			continue
		}
		for _, l := range p.deadLettersBetweenOffsets(-1, bounds.Earliest) {
			gone[l] = true
		}
		p.earliest = bounds.Earliest
		p.next = max(p.next, bounds.Earliest)
		u.changed = true
	}

	u.removeDeadLetters(gone)
	return highWatermarks, err
}

// removeErasedDeadLetters removes the dead letters at the given positions from the index. Positions that have not been
// indexed yet need no action, because reads skip erased records.
func (u *indexUpdater) removeErasedDeadLetters(erased []Position) {
	gone := map[*DeadLetter]bool{}
	for _, at := range erased {
		if at.Partition < len(u.partitions) {
			p := &u.partitions[at.Partition]
			for _, l := range p.deadLettersBetweenOffsets(at.Offset-1, at.Offset+1) {
				gone[l] = true
				p.lastGapEnd = max(p.lastGapEnd, at.Offset+1)
			}
		}
	}
	u.removeDeadLetters(gone)
}

// removeDeadLetters removes dead letters from the index and returns their memory to the budget.
func (u *indexUpdater) removeDeadLetters(gone map[*DeadLetter]bool) {
	if len(gone) == 0 {
		return
	}

	without := func(all []*DeadLetter) []*DeadLetter {
		return slices.DeleteFunc(slices.Clone(all), func(l *DeadLetter) bool { return gone[l] })
	}
	for number := range u.partitions {
		u.partitions[number].deadLetters = without(u.partitions[number].deadLetters)
	}

	kept := map[string][]*DeadLetter{}
	for topic, all := range u.byOriginalTopic {
		if rest := without(all); len(rest) > 0 {
			kept[topic] = rest
		}
	}

	var freed int64
	for l := range gone {
		freed += l.estimatedBytes()
	}
	u.factory.memory.release(u.principal, u.bytes, freed)
	u.byOriginalTopic = kept
	u.count -= len(gone)
	u.bytes -= freed
	u.changed = true
}

func (u *indexUpdater) indexPartitionUpTo(ctx context.Context, partition int, endOffset int64) error {
	for p := &u.partitions[partition]; p.next < endOffset; {
		if err := ctx.Err(); err != nil {
			return err
		}

		from := p.next
		page, release, err := u.factory.reader.Read(ctx, u.topic,
			store.Partition{Topic: u.topic, Number: partition}, from)
		if err != nil {
			return err
		}

		var full error
		_, err = pages.Each(&page, from, func(r *pages.Record) bool {
			p.skipOffsetGap(r.Offset)
			full = u.indexIfDeadLetter(partition, r)
			if full != nil {
				return false
			}
			p.next = r.Offset + 1
			u.changed = true
			return true
		})
		release()

		// Stop on an error, or if the read made no progress. On Kafka, an open transaction can keep reads from
		// reaching the high watermark.
		if err = cmp.Or(err, full); err != nil || page.End(from) == from {
			return err
		}

		p.skipOffsetGap(page.End(from))
		u.changed = true
	}
	return nil
}

// indexIfDeadLetter adds a record to the index if its headers identify it as a dead letter. It fails if the index
// has reached its count or memory limit.
func (u *indexUpdater) indexIfDeadLetter(partition int, r *pages.Record) error {
	headers, ok := Parse(r.Headers)
	if !ok {
		return nil
	}

	l := &DeadLetter{
		Headers:     headers,
		Stored:      Position{Partition: partition, Offset: r.Offset},
		AtMs:        r.AppendedAt.UnixMilli(),
		fingerprint: fingerprintRecord(&r.Record),
	}
	if u.count >= MaxDeadLetters {
		return ErrTooMany
	}
	if !u.factory.memory.tryReserve(u.principal, u.bytes, l.estimatedBytes()) {
		return ErrNoMemory
	}

	u.count++
	u.bytes += l.estimatedBytes()
	for _, text := range l.stringFields() {
		*text = strings.Clone(*text) // a substring would keep its whole backing string in memory
	}
	u.partitions[partition].deadLetters = append(u.partitions[partition].deadLetters, l)
	u.added = append(u.added, l)
	return nil
}

func (l *DeadLetter) stringFields() [5]*string {
	return [5]*string{&l.Topic, &l.Error, &l.Consumer, &l.ID, &l.Response}
}

// estimatedBytes returns roughly how much memory a dead letter takes in an index.
func (l *DeadLetter) estimatedBytes() int64 {
	bytes := 176 // fixed overhead of the DeadLetter struct and the index's pointers to it
	for _, text := range l.stringFields() {
		bytes += len(*text)
	}
	return int64(bytes)
}

// mergeNewDeadLetters merges the newly read dead letters into the snapshot's sorted per-topic lists.
func (u *indexUpdater) mergeNewDeadLetters() {
	added := map[string][]*DeadLetter{}
	for _, l := range u.added {
		added[l.Topic] = append(added[l.Topic], l)
	}

	all := map[string][]*DeadLetter{}
	maps.Copy(all, u.byOriginalTopic)
	for topic, more := range added {
		slices.SortFunc(more, compareDeadLetters)
		all[topic] = mergeSortedDeadLetters(all[topic], more)
	}
	u.byOriginalTopic = all
}

// mergeSortedDeadLetters merges two sorted lists of dead letters into a new list. It is optimized for a short
// second list.
func mergeSortedDeadLetters(old, more []*DeadLetter) []*DeadLetter {
	out := make([]*DeadLetter, 0, len(old)+len(more))
	for _, l := range more {
		at, _ := slices.BinarySearchFunc(old, l, compareDeadLetters)
		out = append(append(out, old[:at]...), l)
		old = old[at:]
	}
	return append(out, old...)
}
