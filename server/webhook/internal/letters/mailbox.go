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

func (o *Owner) ownsDeadLetter(l *DeadLetter) bool {
	return l.Topic == o.Topic && l.AtMs >= o.SinceMs && (l.Consumer == o.Consumer || l.Consumer == "")
}

// ConsumerView is an immutable view of one consumer's dead letters, and of which of them are resent or dismissed.
// Two mailboxes that are equal under == have the same content, so a ConsumerView can serve as a cache key.
type ConsumerView struct {
	owner     Owner
	snapshot  *Snapshot
	states    *States
	keyFilter string // if not empty, only dead letters with this record key are listed; see FilterByKey
}

var emptyStates = &States{}

// ConsumerView returns the view of the snapshot that holds only one consumer's dead letters. marks says which of
// them are resent or dismissed, and may be nil.
func (s *Snapshot) ConsumerView(owner Owner, states *States) ConsumerView {
	if states == nil || states.TopicID != s.topicID {
		states = emptyStates
	}
	return ConsumerView{owner: owner, snapshot: s, states: states}
}

// FilterByKey returns a view that lists, counts and dismisses only the dead letters with the given record key. An
// empty key selects all of them.
//
// The view still considers the consumer's other dead letters when it merges closed offsets into ranges.
// Otherwise, closing two dead letters of one key would also close those stored between them.
func (v ConsumerView) FilterByKey(key string) ConsumerView {
	v.keyFilter = key
	return v
}

// Topic returns the name of the dead-letter topic, or "" if the consumer has none.
func (v ConsumerView) Topic() string { return v.snapshot.topic }

// Complete reports whether the dead-letter topic has been read to its end.
func (v ConsumerView) Complete() bool { return v.snapshot.incompleteErr == nil }

// deadLettersStartingAt returns the dead letters whose original records are at or after a position in the
// consumer's topic. The result includes the dead letters of other consumers of that topic.
func (v ConsumerView) deadLettersStartingAt(original Position) []*DeadLetter {
	all := v.snapshot.byOriginalTopic[v.owner.Topic]
	return all[sort.Search(len(all), func(i int) bool { return all[i].Original.Compare(original) >= 0 }):]
}

// deadLettersForRecord yields the consumer's dead letters that refer to one original partition and offset, newest
// first. If the topics were copied from another server, offsets may have shifted, so these dead letters may
// belong to different records.
func (v ConsumerView) deadLettersForRecord(original Position) iter.Seq[*DeadLetter] {
	return func(yield func(*DeadLetter) bool) {
		for _, l := range v.deadLettersStartingAt(original) {
			if l.Original != original || v.owner.ownsDeadLetter(l) && !yield(l) {
				return
			}
		}
	}
}

// StateOf reports whether one of the consumer's dead letters is open, resent or dismissed.
func (v ConsumerView) StateOf(l *DeadLetter) State {
	return deadLetterStateAt(v.states.Resolved, l.Stored)
}

// Find returns the newest open dead letter for an original partition and offset, together with its state. If
// none is open, it returns the newest resent or dismissed one. It returns nil if there is no dead letter at
// all.
func (v ConsumerView) Find(original Position) (*DeadLetter, State) {
	return v.findNewestDeadLetter(original, func(*DeadLetter) bool { return true })
}

// FindMatching looks up a dead letter as [ConsumerView.Find] does, but considers only those whose content matches record
// (see [DeadLetter.MatchesRecord]). record is nil if it has been erased or trimmed.
func (v ConsumerView) FindMatching(original Position, record *batch.Record) (*DeadLetter, State) {
	var c *originalRecordMatcher // built lazily and only once, because hashing a large record is expensive
	return v.findNewestDeadLetter(original, func(l *DeadLetter) bool {
		if c == nil {
			c = newOriginalRecordMatcher(v.owner.Topic, record)
		}
		return c.matchesDeadLetter(l)
	})
}

func (v ConsumerView) findNewestDeadLetter(original Position, matches func(*DeadLetter) bool) (newest *DeadLetter, _ State) {
	newestState := Unresolved
	for l := range v.deadLettersForRecord(original) {
		switch state := v.StateOf(l); {
		case !matches(l):
		case state == Unresolved:
			return l, Unresolved
		case newest == nil:
			newest, newestState = l, state
		}
	}
	return newest, newestState
}

// unresolvedDeadLetters yields every dead letter that is neither resent nor dismissed, ordered by the original
// record's position and starting at from. One record may have several dead letters.
func (v ConsumerView) unresolvedDeadLetters(from Position) iter.Seq[*DeadLetter] {
	return func(yield func(*DeadLetter) bool) {
		for _, l := range v.deadLettersStartingAt(from) {
			if v.owner.ownsDeadLetter(l) && l.matchesKeyFilter(v.keyFilter) && v.StateOf(l) == Unresolved && !yield(l) {
				return
			}
		}
	}
}

// Unresolved yields the newest open (neither resent nor dismissed) dead letter of each original record, ordered by
// the original record's position and starting at from.
func (v ConsumerView) Unresolved(from Position) iter.Seq[*DeadLetter] {
	return func(yield func(*DeadLetter) bool) {
		var last *DeadLetter
		for l := range v.unresolvedDeadLetters(from) {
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
func (v ConsumerView) Count() (open int, sinceMs int64) {
	for l := range v.Unresolved(Position{}) {
		if open++; open == 1 || l.AtMs < sinceMs {
			sinceMs = l.AtMs
		}
	}
	return open, sinceMs
}

// Close returns updated marks in which a dead letter is resent or dismissed. Other dead letters of the same
// record are closed too, because one of them would otherwise appear in its place. A dead letter that refers to
// the same offset but has different content is left unchanged.
func (v ConsumerView) Resolve(letter *DeadLetter, state State) *States {
	return v.resolveDeadLetters(slices.DeleteFunc(slices.Collect(v.deadLettersForRecord(letter.Original)), func(l *DeadLetter) bool { return !l.mayBeFromSameRecord(letter) }), state)
}

// DismissAll returns updated marks in which all open dead letters are dismissed. The caller stores them.
func (v ConsumerView) DismissAll() *States {
	return v.resolveDeadLetters(slices.Collect(v.unresolvedDeadLetters(Position{})), Dismissed)
}

func (v ConsumerView) resolveDeadLetters(deadLetters []*DeadLetter, state State) *States {
	return &States{Topic: v.snapshot.topic, TopicID: v.snapshot.topicID, Resolved: v.applyStateToRanges(v.states.Resolved, deadLetters, state), Erased: v.states.Erased}
}

// applyStateToRanges returns a copy of the per-partition offset ranges in old, with mark applied to the
// given dead letters. It merges adjacent ranges and drops trimmed ones.
func (v ConsumerView) applyStateToRanges(old map[int][]offsetRangeState, deadLetters []*DeadLetter, state State) map[int][]offsetRangeState {
	offsets := map[int][]int64{}
	for _, l := range deadLetters {
		offsets[l.Stored.Partition] = append(offsets[l.Stored.Partition], l.Stored.Offset)
	}
	out := map[int][]offsetRangeState{}
	for number, ranges := range old {
		// Keep the ranges of partitions that this snapshot does not know yet. Another gateway with newer topic
		// metadata wrote them.
		if number >= len(v.snapshot.partitions) {
			out[number] = ranges
		}
	}
	for number := range v.snapshot.partitions {
		p := &v.snapshot.partitions[number]
		slices.Sort(offsets[number])
		// A merged range may span offsets that are not this consumer's dead letters. Otherwise, consumers that
		// share a dead-letter topic would need one range per dead letter. So would every consumer on Kafka,
		// where transaction markers take up offsets.
		ranges := mergeAdjacentRanges(setStateAtOffsets(old[number], offsets[number], state), p.earliest, func(after, before int64) bool {
			return before <= p.next && !slices.ContainsFunc(p.deadLettersBetweenOffsets(after, before), v.owner.ownsDeadLetter)
		})
		if len(ranges) > 0 {
			out[number] = ranges
		}
	}
	return out
}
