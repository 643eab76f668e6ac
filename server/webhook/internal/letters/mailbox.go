package letters

import (
	"iter"
	"slices"
	"sort"

	"github.com/oncelog/oncelog/store/batch"
)

// Owner identifies a consumer, and selects its dead letters from a dead-letter topic that other consumers may
// share.
type Owner struct {
	Topic, Consumer string
	// SinceMs is the creation time of the consumer's topic, in Unix milliseconds. Older dead letters belong to
	// a deleted topic of the same name.
	SinceMs int64
}

func (o *Owner) ownsLetter(l *Letter) bool {
	return l.Topic == o.Topic && l.AtMs >= o.SinceMs && (l.Consumer == o.Consumer || l.Consumer == "")
}

// Mailbox is an immutable view of one consumer's dead letters, and of which of them are resent or dismissed.
// Two mailboxes that are equal under == have the same content, so a Mailbox can serve as a cache key.
type Mailbox struct {
	owner     Owner
	snapshot  *Snapshot
	marks     *Marks
	keyFilter string // if not empty, only dead letters with this record key are listed; see OfKey
}

var noMarks = &Marks{}

// Mailbox returns the view of the snapshot that holds only one consumer's dead letters. marks says which of
// them are resent or dismissed, and may be nil.
func (s *Snapshot) Mailbox(owner Owner, marks *Marks) Mailbox {
	if marks == nil || marks.TopicID != s.topicID {
		marks = noMarks
	}
	return Mailbox{owner: owner, snapshot: s, marks: marks}
}

// OfKey returns a view that lists, counts and dismisses only the dead letters with the given record key. An
// empty key selects all of them.
//
// The view still considers the consumer's other dead letters when it merges closed offsets into ranges.
// Otherwise, closing two dead letters of one key would also close those stored between them.
func (m Mailbox) OfKey(key string) Mailbox {
	m.keyFilter = key
	return m
}

// Topic returns the name of the dead-letter topic, or "" if the consumer has none.
func (m Mailbox) Topic() string { return m.snapshot.topic }

// Complete reports whether the dead-letter topic has been read to its end.
func (m Mailbox) Complete() bool { return m.snapshot.incompleteErr == nil }

// lettersStartingAt returns the dead letters whose original records are at or after a position in the
// consumer's topic. The result includes the dead letters of other consumers of that topic.
func (m Mailbox) lettersStartingAt(original Position) []*Letter {
	all := m.snapshot.byOrigin[m.owner.Topic]
	return all[sort.Search(len(all), func(i int) bool { return all[i].Original.Compare(original) >= 0 }):]
}

// lettersForOriginal yields the consumer's dead letters that refer to one original partition and offset, newest
// first. If the topics were copied from another server, offsets may have shifted, so these dead letters may
// belong to different records.
func (m Mailbox) lettersForOriginal(original Position) iter.Seq[*Letter] {
	return func(yield func(*Letter) bool) {
		for _, l := range m.lettersStartingAt(original) {
			if l.Original != original || m.owner.ownsLetter(l) && !yield(l) {
				return
			}
		}
	}
}

// MarkOf reports whether one of the consumer's dead letters is open, resent or dismissed.
func (m Mailbox) MarkOf(l *Letter) Mark { return markAt(m.marks.Runs, l.Stored) }

// Find returns the newest open dead letter for an original partition and offset, together with its state. If
// none is open, it returns the newest resent or dismissed one. It returns nil if there is no dead letter at
// all.
func (m Mailbox) Find(original Position) (*Letter, Mark) {
	return m.findNewestMatching(original, func(*Letter) bool { return true })
}

// FindFor looks up a dead letter as [Mailbox.Find] does, but considers only those whose content matches record
// (see [Letter.StandsFor]). record is nil if it has been erased or trimmed.
func (m Mailbox) FindFor(original Position, record *batch.Record) (*Letter, Mark) {
	var c *originalRecordMatcher // built lazily and only once, because hashing a large record is expensive
	return m.findNewestMatching(original, func(l *Letter) bool {
		if c == nil {
			c = newOriginalRecordMatcher(m.owner.Topic, record)
		}
		return c.matchesDeadLetter(l)
	})
}

func (m Mailbox) findNewestMatching(original Position, matches func(*Letter) bool) (newest *Letter, _ Mark) {
	newestMark := Open
	for l := range m.lettersForOriginal(original) {
		switch mark := m.MarkOf(l); {
		case !matches(l):
		case mark == Open:
			return l, Open
		case newest == nil:
			newest, newestMark = l, mark
		}
	}
	return newest, newestMark
}

// allOpenLetters yields every dead letter that is neither resent nor dismissed, ordered by the original
// record's position and starting at from. One record may have several dead letters.
func (m Mailbox) allOpenLetters(from Position) iter.Seq[*Letter] {
	return func(yield func(*Letter) bool) {
		for _, l := range m.lettersStartingAt(from) {
			if m.owner.ownsLetter(l) && l.matchesKeyFilter(m.keyFilter) && m.MarkOf(l) == Open && !yield(l) {
				return
			}
		}
	}
}

// Open yields the newest open (neither resent nor dismissed) dead letter of each original record, ordered by
// the original record's position and starting at from.
func (m Mailbox) Open(from Position) iter.Seq[*Letter] {
	return func(yield func(*Letter) bool) {
		var last *Letter
		for l := range m.allOpenLetters(from) {
			if last != nil && last.Original == l.Original {
				continue
			}
			if last = l; !yield(l) {
				return
			}
		}
	}
}

// Count returns the number of open dead letters, counting one per original record, and the append time of the
// oldest in Unix milliseconds.
func (m Mailbox) Count() (open int, sinceMs int64) {
	for l := range m.Open(Position{}) {
		if open++; open == 1 || l.AtMs < sinceMs {
			sinceMs = l.AtMs
		}
	}
	return open, sinceMs
}

// Close returns updated marks in which a dead letter is resent or dismissed. Other dead letters of the same
// record are closed too, because one of them would otherwise appear in its place. A dead letter that refers to
// the same offset but has different content is left unchanged.
func (m Mailbox) Close(letter *Letter, mark Mark) *Marks {
	return m.marksAfterClosing(slices.DeleteFunc(slices.Collect(m.lettersForOriginal(letter.Original)), func(l *Letter) bool { return !l.mayHaveSameOriginal(letter) }), mark)
}

// DismissAll returns updated marks in which all open dead letters are dismissed. The caller stores them.
func (m Mailbox) DismissAll() *Marks {
	return m.marksAfterClosing(slices.Collect(m.allOpenLetters(Position{})), Dismissed)
}

func (m Mailbox) marksAfterClosing(toMark []*Letter, mark Mark) *Marks {
	return &Marks{Topic: m.snapshot.topic, TopicID: m.snapshot.topicID, Runs: m.rangesWithLettersMarked(m.marks.Runs, toMark, mark), Erased: m.marks.Erased}
}

// rangesWithLettersMarked returns a copy of the per-partition offset ranges in old, with mark applied to the
// given dead letters. It merges adjacent ranges and drops trimmed ones.
func (m Mailbox) rangesWithLettersMarked(old map[int][]markedOffsetRange, toMark []*Letter, mark Mark) map[int][]markedOffsetRange {
	offsets := map[int][]int64{}
	for _, l := range toMark {
		offsets[l.Stored.Partition] = append(offsets[l.Stored.Partition], l.Stored.Offset)
	}
	out := map[int][]markedOffsetRange{}
	for number, runs := range old {
		// Keep the ranges of partitions that this snapshot does not know yet. Another gateway with newer topic
		// metadata wrote them.
		if number >= len(m.snapshot.partitions) {
			out[number] = runs
		}
	}
	for number := range m.snapshot.partitions {
		p := &m.snapshot.partitions[number]
		slices.Sort(offsets[number])
		// A merged range may span offsets that are not this consumer's dead letters. Otherwise, consumers that
		// share a dead-letter topic would need one range per dead letter. So would every consumer on Kafka,
		// where transaction markers take up offsets.
		runs := compactRanges(setMarkAtOffsets(old[number], offsets[number], mark), p.earliest, func(after, before int64) bool {
			return before <= p.next && !slices.ContainsFunc(p.lettersBetween(after, before), m.owner.ownsLetter)
		})
		if len(runs) > 0 {
			out[number] = runs
		}
	}
	return out
}
