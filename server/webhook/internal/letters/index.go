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
	topic, topicID string
	partitions     []partition
	byOrigin       map[string][]*Letter // by the original's topic, in the order of compareLetters
	count          int
	bytes          int64
	unread         error // why some letters have not been read
	unreadSince    time.Time
}

// partition is the part of a partition that has been read.
type partition struct {
	earliest, next int64
	letters        []*Letter // by offset
	holesEnd       int64     // the offset after the last one that has no record
}

// skipTo notes that there are no records from next up to an offset.
func (p *partition) skipTo(offset int64) {
	if offset > p.next {
		p.next, p.holesEnd = offset, offset
	}
}

// between returns the letters between two offsets, neither of them included.
func (p *partition) between(after, before int64) []*Letter {
	rest := p.letters[sort.Search(len(p.letters), func(i int) bool { return p.letters[i].Stored.Offset > after }):]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].Stored.Offset >= before })]
}

// Unread returns since when some letters have not been read, and why. The error is nil if all have.
func (s *Snapshot) Unread() (since time.Time, why error) { return s.unreadSince, s.unread }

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
	memory budget
}

// NewSource returns a source whose indexes together keep at most this many bytes.
func NewSource(engine store.Engine, memory int64) *Source {
	return &Source{engine: engine, reader: pages.NewReader(engine, memory/4), memory: budget{limit: memory, callers: map[string]usage{}}}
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
	x.current.Store(&Snapshot{topic: topic, unread: context.DeadlineExceeded, unreadSince: time.Now()})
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

// takeErased returns what Forget and Invalidate have noted since the last call.
func (x *Index) takeErased() (erased []Position, stale bool) {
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
	x.source.memory.giveBack(x.caller, last.bytes, last.bytes)
	x.closed = true
	x.current.Store(&Snapshot{topic: last.topic, unread: context.Canceled, unreadSince: time.Now()})
}

// CatchUp reads the new letters, and forgets the deleted ones. If ctx ends or the engine fails first, the
// snapshot has what was read by then, and is not complete.
func (x *Index) CatchUp(ctx context.Context) *Snapshot {
	select {
	case x.updating <- struct{}{}:
		defer func() { <-x.updating }()
	case <-ctx.Done():
		behind := *x.Snapshot()
		behind.unread = ctx.Err()
		return &behind
	}
	last := x.Snapshot()
	if x.closed {
		return last
	}
	u := update{Snapshot: *last, source: x.source, caller: x.caller}
	u.partitions = slices.Clone(u.partitions)
	if erased, stale := x.takeErased(); stale {
		u.reset(u.topicID)
	} else {
		u.dropErased(erased)
	}
	u.unread = u.readTopic(ctx)
	if !u.changed && errors.Is(u.unread, last.unread) {
		return last // so that what was computed from it stays valid
	}
	if u.sortNewLetters(); last.unread == nil {
		u.unreadSince = time.Now()
	}
	next := u.Snapshot
	x.current.Store(&next)
	return &next
}

// update makes the next snapshot. It copies what it changes, because readers still use the last one.
type update struct {
	Snapshot
	source  *Source
	caller  string
	added   []*Letter // not in byOrigin yet
	changed bool
}

func (u *update) reset(topicID string) {
	u.source.memory.giveBack(u.caller, u.bytes, u.bytes)
	u.Snapshot = Snapshot{topic: u.topic, topicID: topicID, unreadSince: u.unreadSince}
	u.added, u.changed = nil, true
}

func (u *update) readTopic(ctx context.Context) error {
	t, err := u.source.engine.Topic(ctx, u.topic)
	if code := store.CodeOf(err); err != nil && code != store.CodeUnknownTopic && code != store.CodeTopicDeleting {
		return err
	}
	if t.ID != u.topicID { // a deleted topic has no id and no partitions
		u.reset(t.ID)
	}
	u.partitions = append(u.partitions, make([]partition, max(0, t.Partitions-len(u.partitions)))...)
	ends, err := u.dropTrimmed(ctx)
	// Nothing has changed for an index that was full, and it would read the same page in vain.
	if !u.changed && errors.Is(u.unread, ErrTooMany) {
		return ErrTooMany
	}
	for number, end := range ends { // a partition that is out of service must not hide the letters of the others
		err = cmp.Or(u.readPartition(ctx, number, end), err)
	}
	return err
}

// dropTrimmed forgets the letters that have been trimmed. It returns where each partition ends, or 0 if that is unknown.
func (u *update) dropTrimmed(ctx context.Context) (ends []int64, err error) {
	ends = make([]int64, len(u.partitions))
	gone := map[*Letter]bool{}
	for number := range u.partitions {
		bounds, failed := u.source.engine.Bounds(ctx, store.Partition{Topic: u.topic, Number: number})
		p := &u.partitions[number]
		if ends[number], err = bounds.HighWatermark, cmp.Or(err, failed); bounds.Earliest <= p.earliest {
			continue
		}
		for _, l := range p.between(-1, bounds.Earliest) {
			gone[l] = true
		}
		p.earliest, p.next, u.changed = bounds.Earliest, max(p.next, bounds.Earliest), true
	}
	u.drop(gone)
	return ends, err
}

// dropErased forgets the letters at some positions. Those that have not been read yet never will be.
func (u *update) dropErased(erased []Position) {
	gone := map[*Letter]bool{}
	for _, at := range erased {
		if at.Partition < len(u.partitions) {
			p := &u.partitions[at.Partition]
			for _, l := range p.between(at.Offset-1, at.Offset+1) {
				gone[l] = true
				p.holesEnd = max(p.holesEnd, at.Offset+1)
			}
		}
	}
	u.drop(gone)
}

// drop removes letters, and gives their memory back.
func (u *update) drop(gone map[*Letter]bool) {
	if len(gone) == 0 {
		return
	}
	without := func(all []*Letter) []*Letter {
		return slices.DeleteFunc(slices.Clone(all), func(l *Letter) bool { return gone[l] })
	}
	for number := range u.partitions {
		u.partitions[number].letters = without(u.partitions[number].letters)
	}
	kept := map[string][]*Letter{}
	for topic, all := range u.byOrigin {
		if rest := without(all); len(rest) > 0 {
			kept[topic] = rest
		}
	}
	var freed int64
	for l := range gone {
		freed += l.size()
	}
	u.source.memory.giveBack(u.caller, u.bytes, freed)
	u.byOrigin, u.count, u.bytes, u.changed = kept, u.count-len(gone), u.bytes-freed, true
}

func (u *update) readPartition(ctx context.Context, number int, end int64) error {
	for p := &u.partitions[number]; p.next < end; {
		if err := ctx.Err(); err != nil {
			return err
		}
		from := p.next
		page, release, err := u.source.reader.Read(ctx, u.topic, store.Partition{Topic: u.topic, Number: number}, from)
		if err != nil {
			return err
		}
		var full error
		_, err = pages.Each(&page, from, func(r *pages.Record) bool {
			p.skipTo(r.Offset)
			if full = u.add(number, r); full == nil {
				p.next, u.changed = r.Offset+1, true
			}
			return full == nil
		})
		release()
		if err = cmp.Or(err, full); err != nil || page.End(from) == from { // on Kafka, an open transaction holds reads up
			return err
		}
		p.skipTo(page.End(from))
		u.changed = true
	}
	return nil
}

// add keeps a record's headers if it is a letter.
func (u *update) add(number int, r *pages.Record) error {
	headers, ok := Parse(r.Headers)
	if !ok {
		return nil
	}
	l := &Letter{Headers: headers, Stored: Position{Partition: number, Offset: r.Offset}, AtMs: r.AppendedAt.UnixMilli(), content: contentOf(&r.Record)}
	if u.count >= MaxLetters {
		return ErrTooMany
	}
	if !u.source.memory.take(u.caller, u.bytes, l.size()) {
		return ErrNoMemory
	}
	u.count, u.bytes = u.count+1, u.bytes+l.size()
	for _, text := range l.texts() {
		*text = strings.Clone(*text) // a part of a longer text would keep all of that in memory
	}
	u.partitions[number].letters = append(u.partitions[number].letters, l)
	u.added = append(u.added, l)
	return nil
}

func (l *Letter) texts() [5]*string {
	return [5]*string{&l.Topic, &l.Error, &l.Consumer, &l.ID, &l.Answer}
}

// size returns about how many bytes a letter takes in an index.
func (l *Letter) size() int64 {
	bytes := 176 // the struct, and the pointers to it
	for _, text := range l.texts() {
		bytes += len(*text)
	}
	return int64(bytes)
}

// sortNewLetters moves the added letters into byOrigin.
func (u *update) sortNewLetters() {
	added := map[string][]*Letter{}
	for _, l := range u.added {
		added[l.Topic] = append(added[l.Topic], l)
	}
	all := map[string][]*Letter{}
	maps.Copy(all, u.byOrigin)
	for topic, more := range added {
		slices.SortFunc(more, compareLetters)
		all[topic] = merge(all[topic], more)
	}
	u.byOrigin = all
}

// merge returns a new sorted list with the letters of two. It is fast if the second is short.
func merge(old, more []*Letter) []*Letter {
	out := make([]*Letter, 0, len(old)+len(more))
	for _, l := range more {
		at, _ := slices.BinarySearchFunc(old, l, compareLetters)
		out, old = append(append(out, old[:at]...), l), old[at:]
	}
	return append(out, old...)
}
