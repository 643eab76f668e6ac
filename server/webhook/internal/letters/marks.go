package letters

import (
	"encoding/json"
	"slices"
	"sort"
)

// Mark is the state of a dead letter: open, resent or dismissed. The numeric values are persisted and must not
// change.
type Mark int64

// These are the states of a dead letter.
const (
	Open      Mark = 0 // the dead letter has been neither resent nor dismissed
	Resent    Mark = 1
	Dismissed Mark = 2

	recordErased Mark = 3 // the original record was erased; used only in [Marks.Erased], and does not close the dead letter
)

// Marks records which of one consumer's dead letters have been resent or dismissed. It is stored as JSON in a
// topic setting. A Marks value is immutable once it is shared.
type Marks struct {
	// Topic and TopicID identify the dead-letter topic to which the marked offsets refer. The marks are ignored
	// for any other topic.
	Topic   string `json:"topic"`
	TopicID string `json:"topicId"`
	// Worker is true if a client worker has written dead letters to Topic. If it is false, Topic counts as the
	// consumer's dead-letter topic only while a push is configured with it.
	Worker bool `json:"worker,omitzero"`
	// Runs holds the sorted offset ranges of resent and dismissed dead letters, for each partition of the
	// dead-letter topic.
	Runs map[int][]markedOffsetRange `json:"runs,omitempty"`
	// Erased holds, for each partition, the sorted offset ranges of the dead letters whose original record was
	// erased. See [Mailbox.NoteErased].
	Erased map[int][]markedOffsetRange `json:"erased,omitempty"`
}

// A markedOffsetRange assigns one state, such as resent or dismissed, to all of a consumer's dead letters in an
// inclusive range of offsets.
type markedOffsetRange struct {
	first, last int64
	mark        Mark
}

// MarshalJSON encodes the range compactly as [first, last, mark], so that many ranges fit within the size limit
// of a setting.
func (r markedOffsetRange) MarshalJSON() ([]byte, error) {
	return json.Marshal([3]int64{r.first, r.last, int64(r.mark)})
}

// UnmarshalJSON decodes a range from the array [first, last, mark].
func (r *markedOffsetRange) UnmarshalJSON(text []byte) error {
	var numbers [3]int64
	err := json.Unmarshal(text, &numbers)
	*r = markedOffsetRange{first: numbers[0], last: numbers[1], mark: Mark(numbers[2])}
	return err
}

// ParseMarks decodes the stored record of resent and dismissed dead letters. Invalid JSON yields empty marks,
// which is the safe fallback: closed dead letters appear open again, and none is lost.
func ParseMarks(stored []byte) *Marks {
	var m Marks
	if json.Unmarshal(stored, &m) != nil {
		return &Marks{}
	}
	return &m
}

// markAt returns the mark of the range that contains a position of the dead-letter topic, or Open if no range
// contains it.
func markAt(all map[int][]markedOffsetRange, p Position) Mark {
	runs := all[p.Partition]
	if i := sort.Search(len(runs), func(i int) bool { return runs[i].last >= p.Offset }); i < len(runs) && runs[i].first <= p.Offset {
		return runs[i].mark
	}
	return Open
}

// setMarkAtOffsets returns a copy of the ranges in which each of the given offsets has the given mark,
// splitting existing ranges where necessary. offsets must be sorted.
func setMarkAtOffsets(runs []markedOffsetRange, offsets []int64, mark Mark) (out []markedOffsetRange) {
	runs = slices.Clone(runs)
	for _, offset := range offsets {
		for len(runs) > 0 && runs[0].last < offset {
			out, runs = append(out, runs[0]), runs[1:]
		}
		if len(runs) > 0 && runs[0].first <= offset {
			if old := runs[0]; old.first < offset {
				out = append(out, markedOffsetRange{old.first, offset - 1, old.mark})
			}
			if runs[0].first = offset + 1; runs[0].first > runs[0].last {
				runs = runs[1:]
			}
		}
		out = append(out, markedOffsetRange{offset, offset, mark})
	}
	return append(out, runs...)
}

// compactRanges drops the ranges that end before the earliest offset. It merges consecutive ranges that have
// the same mark if canJoin approves the gap between them.
func compactRanges(runs []markedOffsetRange, earliest int64, canJoin func(after, before int64) bool) (out []markedOffsetRange) {
	for _, r := range runs {
		switch last := len(out) - 1; {
		case r.last < earliest:
		case last >= 0 && out[last].mark == r.mark && canJoin(out[last].last, r.first):
			out[last].last = r.last
		default:
			out = append(out, r)
		}
	}
	return out
}
