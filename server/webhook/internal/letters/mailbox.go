package letters

import (
	"iter"
	"slices"
	"sort"

	"github.com/oncelog/oncelog/store/batch"
)

// Owner is a consumer, as far as that decides which letters are its own.
type Owner struct {
	Topic, Consumer string
	// SinceMs is when the topic was created. Older letters are about another topic that had its name.
	SinceMs int64
}

func (o *Owner) ownsLetter(l *Letter) bool {
	return l.Topic == o.Topic && l.AtMs >= o.SinceMs && (l.Consumer == o.Consumer || l.Consumer == "")
}

// Mailbox is the letters of one consumer at one moment. Equal mailboxes have the same content.
type Mailbox struct {
	owner     Owner
	snapshot  *Snapshot
	marks     *Marks
	keyFilter string // see OfKey
}

var noMarks = &Marks{}

// Mailbox returns the letters of a consumer. Its marks may be nil.
func (s *Snapshot) Mailbox(owner Owner, marks *Marks) Mailbox {
	if marks == nil || marks.TopicID != s.topicID {
		marks = noMarks
	}
	return Mailbox{owner: owner, snapshot: s, marks: marks}
}

// OfKey returns a mailbox that lists, counts and dismisses only the letters with a record key; "": all. Its marks still
// tell the owner's other letters apart, or closing two letters of one key would close those between them.
func (m Mailbox) OfKey(key string) Mailbox {
	m.keyFilter = key
	return m
}

// Topic returns the name of the dead-letter topic; "" if there is none.
func (m Mailbox) Topic() string { return m.snapshot.topic }

// Complete reports whether all letters of the dead-letter topic have been read.
func (m Mailbox) Complete() bool { return m.snapshot.incompleteErr == nil }

// lettersStartingAt returns the letters about the owner's topic from a position on, including those of other consumers.
func (m Mailbox) lettersStartingAt(original Position) []*Letter {
	all := m.snapshot.byOrigin[m.owner.Topic]
	return all[sort.Search(len(all), func(i int) bool { return all[i].Original.Compare(original) >= 0 }):]
}

// lettersForOriginal yields the letters with one origin, newest first. After a copy from another server, they may be about different
// records.
func (m Mailbox) lettersForOriginal(original Position) iter.Seq[*Letter] {
	return func(yield func(*Letter) bool) {
		for _, l := range m.lettersStartingAt(original) {
			if l.Original != original || m.owner.ownsLetter(l) && !yield(l) {
				return
			}
		}
	}
}

// MarkOf returns the mark of one of the mailbox's letters.
func (m Mailbox) MarkOf(l *Letter) Mark { return markAt(m.marks.Runs, l.Stored) }

// Find returns the newest open letter with an origin, or else the newest closed one, and its mark. The letter is nil if
// there is none.
func (m Mailbox) Find(original Position) (*Letter, Mark) {
	return m.findNewestMatching(original, func(*Letter) bool { return true })
}

// FindFor is like [Mailbox.Find], but takes only the letters that [Letter.StandsFor] a record, which may be nil.
func (m Mailbox) FindFor(original Position, record *batch.Record) (*Letter, Mark) {
	var c *originalRecordMatcher // made once, because the record may be large and have many letters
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

// allOpenLetters yields the open letters in the order of their origins, from a position on. One origin may have several.
func (m Mailbox) allOpenLetters(from Position) iter.Seq[*Letter] {
	return func(yield func(*Letter) bool) {
		for _, l := range m.lettersStartingAt(from) {
			if m.owner.ownsLetter(l) && l.matchesKeyFilter(m.keyFilter) && m.MarkOf(l) == Open && !yield(l) {
				return
			}
		}
	}
}

// Open yields the newest open letter of each origin, in the order of the origins, from a position on.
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

// Count returns the number of open letters, and when the oldest of them was stored.
func (m Mailbox) Count() (open int, sinceMs int64) {
	for l := range m.Open(Position{}) {
		if open++; open == 1 || l.AtMs < sinceMs {
			sinceMs = l.AtMs
		}
	}
	return open, sinceMs
}

// Close returns the marks with a letter marked. The other letters of its record are marked too, so that none takes its
// place. A letter that has the same origin, but is about another record, stays as it is.
func (m Mailbox) Close(letter *Letter, mark Mark) *Marks {
	return m.marksAfterClosing(slices.DeleteFunc(slices.Collect(m.lettersForOriginal(letter.Original)), func(l *Letter) bool { return !l.mayHaveSameOriginal(letter) }), mark)
}

// DismissAll returns the marks with all open letters dismissed.
func (m Mailbox) DismissAll() *Marks {
	return m.marksAfterClosing(slices.Collect(m.allOpenLetters(Position{})), Dismissed)
}

func (m Mailbox) marksAfterClosing(toMark []*Letter, mark Mark) *Marks {
	return &Marks{Topic: m.snapshot.topic, TopicID: m.snapshot.topicID, Runs: m.rangesWithLettersMarked(m.marks.Runs, toMark, mark), Erased: m.marks.Erased}
}

// rangesWithLettersMarked returns a copy of some runs in which some letters have a mark.
func (m Mailbox) rangesWithLettersMarked(old map[int][]markedOffsetRange, toMark []*Letter, mark Mark) map[int][]markedOffsetRange {
	offsets := map[int][]int64{}
	for _, l := range toMark {
		offsets[l.Stored.Partition] = append(offsets[l.Stored.Partition], l.Stored.Offset)
	}
	out := map[int][]markedOffsetRange{}
	for number, runs := range old {
		if number >= len(m.snapshot.partitions) { // another gateway knows more partitions
			out[number] = runs
		}
	}
	for number := range m.snapshot.partitions {
		p := &m.snapshot.partitions[number]
		slices.Sort(offsets[number])
		// Runs reach across other records, such as the letters of other consumers. Otherwise two consumers that share a
		// dead-letter topic would need a run for each letter, and so would any consumer on Kafka.
		runs := compactRanges(setMarkAtOffsets(old[number], offsets[number], mark), p.earliest, func(after, before int64) bool {
			return before <= p.next && !slices.ContainsFunc(p.lettersBetween(after, before), m.owner.ownsLetter)
		})
		if len(runs) > 0 {
			out[number] = runs
		}
	}
	return out
}
