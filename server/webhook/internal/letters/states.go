package letters

import (
	"cmp"
	"encoding/json"
	"slices"
	"sort"
)

// State says whether a dead letter is unresolved, resent or dismissed. The numeric values are persisted and
// must not change.
type State int64

// These are the states of a dead letter.
const (
	Unresolved State = 0 // the dead letter has been neither resent nor dismissed
	Resent     State = 1
	Dismissed  State = 2

	// recordErased flags a dead letter whose original record was erased. The flag is stored separately, in
	// [States.Erased], so it does not affect whether the dead letter is resolved.
	recordErased State = 3

	// ResentOrDismissed is the state of a range that [ConsumerView.Fit] has merged from ranges of both states.
	ResentOrDismissed State = 4
)

// States records which of one consumer's dead letters have been resent or dismissed. It is stored as JSON in a
// topic setting. A States value is immutable once it is shared.
type States struct {
	// Topic and TopicID identify the dead-letter topic to which the stored offsets refer. If the consumer
	// switches to another dead-letter topic, the offsets are ignored.
	Topic   string `json:"topic"`
	TopicID string `json:"topicId"`
	// WrittenByClient is true if a consumer client has written dead letters to Topic. Clients do not configure
	// their dead-letter topic on the server, so this flag is how the server knows to keep watching Topic.
	WrittenByClient bool `json:"worker,omitzero"`
	// Resolved holds the sorted offset ranges of resent and dismissed dead letters, for each partition of the
	// dead-letter topic.
	Resolved map[int][]offsetRangeState `json:"runs,omitempty"`
	// Erased holds, for each partition, the sorted offset ranges of the dead letters whose original record was
	// erased. See [ConsumerView.FlagErased].
	Erased map[int][]offsetRangeState `json:"erased,omitempty"`
	// RetryTopics lists the last few topics to which retries have copied records. An empty name stands for the
	// unknown topics of dead letters that were resent without such a note.
	RetryTopics []string `json:"retryTopics,omitempty"`
}

// An offsetRangeState assigns one state, such as resent or dismissed, to all of a consumer's dead letters in an
// inclusive range of offsets.
type offsetRangeState struct {
	first, last int64
	state       State
}

// MarshalJSON encodes the range compactly as [first, last, state], because all of a consumer's ranges must fit
// into one size-limited topic setting.
//
// The state ResentOrDismissed is stored as a fourth element, after the state Dismissed.
func (r offsetRangeState) MarshalJSON() ([]byte, error) {
	if r.state == ResentOrDismissed {
		return json.Marshal([4]int64{r.first, r.last, int64(Dismissed), int64(r.state)})
	}
	return json.Marshal([3]int64{r.first, r.last, int64(r.state)})
}

// UnmarshalJSON decodes a range from an array of three or four elements.
func (r *offsetRangeState) UnmarshalJSON(text []byte) error {
	var numbers [4]int64
	err := json.Unmarshal(text, &numbers)
	*r = offsetRangeState{first: numbers[0], last: numbers[1], state: State(cmp.Or(numbers[3], numbers[2]))}
	return err
}

// ParseStates decodes the stored JSON that says which dead letters were resent or dismissed. Invalid JSON
// yields an empty result. That is the safe fallback: every dead letter appears unresolved again, so none is
// overlooked.
func ParseStates(stored []byte) *States {
	var m States
	if json.Unmarshal(stored, &m) != nil {
		return &States{}
	}
	return &m
}

// deadLetterStateAt looks up the state of the dead letter stored at p. A dead letter that is in none of the
// offset ranges is unresolved.
func deadLetterStateAt(rangesByPartition map[int][]offsetRangeState, p Position) State {
	ranges := rangesByPartition[p.Partition]
	i := sort.Search(len(ranges), func(i int) bool { return ranges[i].last >= p.Offset })
	if i < len(ranges) && ranges[i].first <= p.Offset {
		return ranges[i].state
	}
	return Unresolved
}

// setStateAtOffsets returns a copy of the ranges in which the dead letters at the given offsets have the given
// state, splitting existing ranges where necessary. offsets must be sorted.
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
			ranges[0].first = offset + 1
			if ranges[0].first > ranges[0].last {
				ranges = ranges[1:]
			}
		}
		out = append(out, offsetRangeState{offset, offset, state})
	}
	return append(out, ranges...)
}

// mergeAdjacentRanges merges neighboring offset ranges that have the same state, if canJoin allows spanning the
// gap between them. It also drops the ranges that end before the partition's earliest retained offset.
func mergeAdjacentRanges(
	ranges []offsetRangeState, earliest int64, canJoin func(after, before int64) bool,
) (out []offsetRangeState) {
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
