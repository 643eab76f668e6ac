package letters

import (
	"encoding/json"
	"slices"
	"sort"
)

// Mark says how a letter was closed. The numbers are stored.
type Mark int64

// The marks.
const (
	Open      Mark = 0 // the letter has no mark
	Resent    Mark = 1
	Dismissed Mark = 2

	recordErased Mark = 3 // only in [Marks.Erased], because it closes no letter
)

// Marks are the closed letters of one consumer. They are stored as JSON, and do not change.
type Marks struct {
	// Topic and TopicID are those of the dead-letter topic. In any other topic, the marks mean nothing.
	Topic   string `json:"topic"`
	TopicID string `json:"topicId"`
	// Worker says that a worker has stored a letter there. Otherwise only a push makes it the consumer's dead-letter topic.
	Worker bool `json:"worker,omitzero"`
	// Runs has the sorted runs of each partition of the dead-letter topic.
	Runs map[int][]markedOffsetRange `json:"runs,omitempty"`
	// Erased has, in the same form, the letters whose record was erased; see [Mailbox.NoteErased].
	Erased map[int][]markedOffsetRange `json:"erased,omitempty"`
}

// markedOffsetRange gives one mark to all of the consumer's letters from one offset to another, both included.
type markedOffsetRange struct {
	first, last int64
	mark        Mark
}

// MarshalJSON writes three numbers, so that a setting has room for many runs.
func (r markedOffsetRange) MarshalJSON() ([]byte, error) {
	return json.Marshal([3]int64{r.first, r.last, int64(r.mark)})
}

// UnmarshalJSON reads what MarshalJSON has written.
func (r *markedOffsetRange) UnmarshalJSON(text []byte) error {
	var numbers [3]int64
	err := json.Unmarshal(text, &numbers)
	*r = markedOffsetRange{first: numbers[0], last: numbers[1], mark: Mark(numbers[2])}
	return err
}

// ParseMarks reads stored marks. Unreadable ones count as none: letters then reopen, and none is lost.
func ParseMarks(stored []byte) *Marks {
	var m Marks
	if json.Unmarshal(stored, &m) != nil {
		return &Marks{}
	}
	return &m
}

// markAt returns the mark of the letter at a position of the dead-letter topic.
func markAt(all map[int][]markedOffsetRange, p Position) Mark {
	runs := all[p.Partition]
	if i := sort.Search(len(runs), func(i int) bool { return runs[i].last >= p.Offset }); i < len(runs) && runs[i].first <= p.Offset {
		return runs[i].mark
	}
	return Open
}

// setMarkAtOffsets returns runs in which some offsets, which are sorted, have a mark in place of any other.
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

// compactRanges drops the runs below the earliest offset, and joins neighbours with the same mark where canJoin allows
// it for the offsets between them.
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
