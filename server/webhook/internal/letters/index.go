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

// MaxLetters is how many letters of one topic an index keeps.
const MaxLetters = 100_000

// Why an index has stopped reading.
var (
	ErrTooMany  = errors.New("the topic has more letters than an index keeps")
	ErrNoMemory = errors.New("the memory for dead letters is used up")
)

// Snapshot is the letters of a dead-letter topic at one moment. It does not change. The zero value is complete
// and empty.
type Snapshot struct {
	topic, topicID  string
	partitions      []indexedPartition
	byOrigin        map[string][]*Letter // by the original's topic, in the order of compareLetters
	count           int
	bytes           int64
	incompleteErr   error // why some letters have not been read
	incompleteSince time.Time
}

// indexedPartition is the part of a partition that has been read.
type indexedPartition struct {
	earliest, next int64
	letters        []*Letter // by offset
	holesEnd       int64     // the offset after the last one that has no record
}

// skipGapTo notes that there are no records from next up to an offset.
func (p *indexedPartition) skipGapTo(offset int64) {
	if offset > p.next {
		p.next, p.holesEnd = offset, offset
	}
}

// lettersBetween returns the letters between two offsets, neither of them included.
func (p *indexedPartition) lettersBetween(after, before int64) []*Letter {
	rest := p.letters[sort.Search(len(p.letters), func(i int) bool { return p.letters[i].Stored.Offset > after }):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].Stored.Offset >= before })]
}

// Unread returns since when some letters have not been read, and why. The error is nil if all have.
func (s *Snapshot) Unread() (since time.Time, why error) { return s.incompleteSince, s.incompleteErr }

// LastHole returns the highest offset of a partition at which a letter may have been erased, or -1.
func (s *Snapshot) LastHole(partition int) int64 {
	if partition >= len(s.partitions) {
		return -1
	}
	return s.partitions[partition].holesEnd - 1
}

// Source is what the indexes of one engine share.
type Source struct {
	engine store.Engine
	reader *pages.Reader
	memory memoryBudget
}

// NewSource returns a source whose indexes together keep at most this many bytes.
func NewSource(engine store.Engine, memory int64) *Source {
	return &Source{engine: engine, reader: pages.NewReader(engine, memory/4), memory: memoryBudget{limit: memory, callers: map[string]callerMemoryUsage{}}}
}

// Index follows one dead-letter topic. It is safe for concurrent use.
type Index struct {
	source   *Source
	caller   string        // whose share of the memory it uses
	updating chan struct{} // has an element during an update
	closed   bool          // updating guards it
	current  atomic.Pointer[Snapshot]

	mu     sync.Mutex
	erased []Position // letters that the next update drops
	stale  bool       // the next update reads the whole topic again
}

// NewIndex returns an index that has read nothing yet. Its memory counts for a caller.
func (s *Source) NewIndex(topic, caller string) *Index {
	x := &Index{source: s, caller: caller, updating: make(chan struct{}, 1)}
	x.current.Store(&Snapshot{topic: topic, incompleteErr: context.DeadlineExceeded, incompleteSince: time.Now()})
	return x
}

// Snapshot returns what the index has read so far.
func (x *Index) Snapshot() *Snapshot { return x.current.Load() }

// Invalidate makes the next update read the whole topic again.
func (x *Index) Invalidate() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.stale = true
}

// Forget makes the next update drop the letters at some positions of the dead-letter topic, because they were erased.
// It only notes the positions, so many small erasures cost no more than a large one.
func (x *Index) Forget(erased []Position) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.erased = append(x.erased, erased...); len(x.erased) > MaxLetters { // reading again is no dearer, and needs no list
		x.erased, x.stale = nil, true
	}
}

// takePendingErasures returns what Forget and Invalidate have noted since the last call.
func (x *Index) takePendingErasures() (erased []Position, stale bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	erased, stale = x.erased, x.stale
	x.erased, x.stale = nil, false
	return erased, stale
}

// Close gives the memory back. Later updates read nothing.
func (x *Index) Close() {
	x.updating <- struct{}{}
	defer func() { <-x.updating }()
	last := x.Snapshot()
	x.source.memory.release(x.caller, last.bytes, last.bytes)
	x.closed = true
	x.current.Store(&Snapshot{topic: last.topic, incompleteErr: context.Canceled, incompleteSince: time.Now()})
}

// CatchUp reads the new letters, and forgets the deleted ones. If ctx ends or the engine fails first, the
// snapshot has what was read by then, and is not complete.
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
		return last // so that what was computed from it stays valid
	}
	if u.mergeAddedLetters(); last.incompleteErr == nil {
		u.incompleteSince = time.Now()
	}
	next := u.Snapshot
	x.current.Store(&next)
	return &next
}

// snapshotBuilder makes the next snapshot. It copies what it changes, because readers still use the last one.
type snapshotBuilder struct {
	Snapshot
	source  *Source
	caller  string
	added   []*Letter // not in byOrigin yet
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
	if t.ID != b.topicID { // a deleted topic has no id and no partitions
		b.reset(t.ID)
	}
	b.partitions = append(b.partitions, make([]indexedPartition, max(0, t.Partitions-len(b.partitions)))...)
	ends, err := b.dropTrimmed(ctx)
	// Nothing has changed for an index that was full, and it would read the same page in vain.
	if !b.changed && errors.Is(b.incompleteErr, ErrTooMany) {
		return ErrTooMany
	}
	for number, end := range ends { // a partition that is out of service must not hide the letters of the others
		err = cmp.Or(b.readPartition(ctx, number, end), err)
	}
	return err
}

// dropTrimmed forgets the letters that have been trimmed. It returns where each partition ends, or 0 if that is unknown.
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

// dropErased forgets the letters at some positions. Those that have not been read yet never will be.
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

// dropLetters removes letters, and gives their memory back.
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
		if err = cmp.Or(err, full); err != nil || page.End(from) == from { // on Kafka, an open transaction holds reads up
			return err
		}
		p.skipGapTo(page.End(from))
		b.changed = true
	}
	return nil
}

// addIfDeadLetter keeps a record's headers if it is a letter.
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
		*text = strings.Clone(*text) // a part of a longer text would keep all of that in memory
	}
	b.partitions[number].letters = append(b.partitions[number].letters, l)
	b.added = append(b.added, l)
	return nil
}

func (l *Letter) stringFields() [5]*string {
	return [5]*string{&l.Topic, &l.Error, &l.Consumer, &l.ID, &l.Answer}
}

// estimatedBytes returns about how many bytes a letter takes in an index.
func (l *Letter) estimatedBytes() int64 {
	bytes := 176 // the struct, and the pointers to it
	for _, text := range l.stringFields() {
		bytes += len(*text)
	}
	return int64(bytes)
}

// mergeAddedLetters moves the added letters into byOrigin.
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

// mergeSortedLetters returns a new sorted list with the letters of two. It is fast if the second is short.
func mergeSortedLetters(old, more []*Letter) []*Letter {
	out := make([]*Letter, 0, len(old)+len(more))
	for _, l := range more {
		at, _ := slices.BinarySearchFunc(old, l, compareLetters)
		out, old = append(append(out, old[:at]...), l), old[at:]
	}
	return append(out, old...)
}
