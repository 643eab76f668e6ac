package letters

import (
	"iter"
	"slices"
	"sort"
)

// Owner is a consumer, as far as that decides which letters are its own.
type Owner struct {
	Topic, Consumer string
	// SinceMs is when the topic was created. Older letters are about another topic that had its name.
	SinceMs int64
}

func (o *Owner) has(l *Letter) bool {
	return l.Topic == o.Topic && l.AtMs >= o.SinceMs && (l.Consumer == o.Consumer || l.Consumer == "")
}

// Mailbox is the letters of one consumer at one moment. Equal mailboxes have the same content.
type Mailbox struct {
	owner    Owner
	snapshot *Snapshot
	marks    *Marks
}

var noMarks = &Marks{}

// Mailbox returns the letters of a consumer. Its marks may be nil.
func (s *Snapshot) Mailbox(owner Owner, marks *Marks) Mailbox {
	if marks == nil || marks.TopicID != s.topicID {
		marks = noMarks
	}
	return Mailbox{owner: owner, snapshot: s, marks: marks}
}

// Topic returns the name of the dead-letter topic; "" if there is none.
func (m Mailbox) Topic() string { return m.snapshot.topic }

// Complete reports whether all letters of the dead-letter topic have been read.
func (m Mailbox) Complete() bool { return m.snapshot.unread == nil }

// from returns the letters about the owner's topic from a position on, including those of other consumers.
func (m Mailbox) from(original Position) []*Letter {
	all := m.snapshot.byOrigin[m.owner.Topic]
	return all[sort.Search(len(all), func(i int) bool { return all[i].Original.Compare(original) >= 0 }):]
}

// of yields the letters of one record, newest first.
func (m Mailbox) of(original Position) iter.Seq[*Letter] {
	return func(yield func(*Letter) bool) {
		for _, l := range m.from(original) {
			if l.Original != original || m.owner.has(l) && !yield(l) {
				return
			}
		}
	}
}

// Find returns a record's newest letter and its mark. The letter is nil if there is none.
func (m Mailbox) Find(original Position) (*Letter, Mark) {
	for l := range m.of(original) {
		return l, markAt(m.marks.Runs, l.Stored)
	}
	return nil, Open
}

// Open yields the open letters in the order of their originals, from a position on.
func (m Mailbox) Open(from Position) iter.Seq[*Letter] {
	return func(yield func(*Letter) bool) {
		var newest *Letter
		for _, l := range m.from(from) {
			if !m.owner.has(l) || newest != nil && newest.Original == l.Original {
				continue
			}
			if newest = l; markAt(m.marks.Runs, l.Stored) == Open && !yield(l) {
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

// Close returns the marks with the letters of some records marked. Their older letters are marked too, so that
// none reopens when the newest is erased.
func (m Mailbox) Close(originals []Position, mark Mark) *Marks {
	return &Marks{Topic: m.snapshot.topic, TopicID: m.snapshot.topicID, Runs: m.marked(m.marks.Runs, originals, mark), Erased: m.marks.Erased}
}

// marked returns a copy of some runs in which all letters of some records have a mark.
func (m Mailbox) marked(old map[int][]run, originals []Position, mark Mark) map[int][]run {
	offsets := map[int][]int64{}
	for _, original := range originals {
		for l := range m.of(original) {
			offsets[l.Stored.Partition] = append(offsets[l.Stored.Partition], l.Stored.Offset)
		}
	}
	out := map[int][]run{}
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
		runs := compact(overlay(old[number], offsets[number], mark), p.earliest, func(after, before int64) bool {
			return before <= p.next && !slices.ContainsFunc(p.between(after, before), m.owner.has)
		})
		if len(runs) > 0 {
			out[number] = runs
		}
	}
	return out
}
