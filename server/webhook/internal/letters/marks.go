package letters

import (
	"encoding/json"
	"slices"
	"sort"
)

// State is the state of a dead letter: open, resent or dismissed. The numeric values are persisted and must not
// change.
type State int64

// These are the states of a dead letter.
const (
	Unresolved State = 0 // the dead letter has been neither resent nor dismissed
	Resent     State = 1
	Dismissed  State = 2

	recordErased State = 3 // the original record was erased; used only in [States.Erased], and does not close the dead letter
)

// States records which of one consumer's dead letters have been resent or dismissed. It is stored as JSON in a
// topic setting. A States value is immutable once it is shared.
type States struct {
	// Topic and TopicID identify the dead-letter topic to which the marked offsets refer. The marks are ignored
	// for any other topic.
	Topic   string `json:"topic"`
	TopicID string `json:"topicId"`
	// WrittenByClient is true if a client worker has written dead letters to Topic. If it is false, Topic counts as the
	// consumer's dead-letter topic only while a push is configured with it.
	WrittenByClient bool `json:"worker,omitzero"`
	// Resolved holds the sorted offset ranges of resent and dismissed dead letters, for each partition of the
	// dead-letter topic.
	Resolved map[int][]offsetRangeState `json:"runs,omitempty"`
	// Erased holds, for each partition, the sorted offset ranges of the dead letters whose original record was
	// erased. See [ConsumerView.FlagErased].
	Erased map[int][]offsetRangeState `json:"erased,omitempty"`
}

// A offsetRangeState assigns one state, such as resent or dismissed, to all of a consumer's dead letters in an
// inclusive range of offsets.
type offsetRangeState struct {
	first, last int64
	state       State
}

// MarshalJSON encodes the range compactly as [first, last, mark], so that many ranges fit within the size limit
// of a setting.
func (r offsetRangeState) MarshalJSON() ([]byte, error) {
	return json.Marshal([3]int64{r.first, r.last, int64(r.state)})
}

// UnmarshalJSON decodes a range from the array [first, last, mark].
func (r *offsetRangeState) UnmarshalJSON(text []byte) error {
	var numbers [3]int64
	err := json.Unmarshal(text, &numbers)
	*r = offsetRangeState{first: numbers[0], last: numbers[1], state: State(numbers[2])}
	return err
}

// ParseStates decodes the stored record of resent and dismissed dead letters. Invalid JSON yields empty marks,
// which is the safe fallback: closed dead letters appear open again, and none is lost.
func ParseStates(stored []byte) *States {
	var m States
	if json.Unmarshal(stored, &m) != nil {
		return &States{}
	}
	return &m
}

// deadLetterStateAt returns the mark of the range that contains a position of the dead-letter topic, or Unresolved if no range
// contains it.
func deadLetterStateAt(rangesByPartition map[int][]offsetRangeState, p Position) State {
	ranges := rangesByPartition[p.Partition]
	if i := sort.Search(len(ranges), func(i int) bool { return ranges[i].last >= p.Offset }); i < len(ranges) && ranges[i].first <= p.Offset {
		return ranges[i].state
	}
	return Unresolved
}

// setStateAtOffsets returns a copy of the ranges in which each of the given offsets has the given mark,
// splitting existing ranges where necessary. offsets must be sorted.
func setStateAtOffsets(ranges []offsetRangeState, offsets []int64, state State) (out []offsetRangeState) {
	ranges = slices.Clone(ranges)
	for _, offset := range offsets {
		for len(ranges) > 0 && ranges[0].last < offset {
			out, ranges = append(out, ranges[0]), ranges[1:]
		}
		if len(ranges) > 0 && ranges[0].first <= offset {
			if old := ranges[0]; old.first < offset {
				out = append(out, offsetRangeState{old.first, offset - 1, old.state})
			}
			if ranges[0].first = offset + 1; ranges[0].first > ranges[0].last {
				ranges = ranges[1:]
			}
		}
		out = append(out, offsetRangeState{offset, offset, state})
	}
	return append(out, ranges...)
}

// mergeAdjacentRanges drops the ranges that end before the earliest offset. It merges consecutive ranges that have
// the same mark if canJoin approves the gap between them.
func mergeAdjacentRanges(ranges []offsetRangeState, earliest int64, canJoin func(after, before int64) bool) (out []offsetRangeState) {
	for _, r := range ranges {
		switch last := len(out) - 1; {
		case r.last < earliest:
		case last >= 0 && out[last].state == r.state && canJoin(out[last].last, r.first):
			out[last].last = r.last
		default:
			out = append(out, r)
		}
	}
	return out
}
