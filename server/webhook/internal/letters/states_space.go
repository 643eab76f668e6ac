package letters

import (
	"encoding/json"

	"github.com/oncelog/oncelog/store"
)

const (
	// maxStatesBytes is the size of a topic setting, less the longest name that it can have.
	maxStatesBytes = store.MaxSettingBytes - 512
	// maxUnreservedBytes leaves a reserve for closing the oldest open dead letters. That is how a user frees space, but
	// the first few can need ranges of their own, so completely full states could never shrink.
	maxUnreservedBytes = maxStatesBytes - 4<<10
)

// Fit returns changed states in a form that fits into a topic setting, or false if there is none. If it must, it
// forgets whether neighbouring dead letters were resent or dismissed. It never forgets which ones are unresolved.
func (v ConsumerView) Fit(changed *States) (_ *States, fits bool) {
	if changed.encodedBytes() <= maxUnreservedBytes {
		return changed, true
	}

	merged := v.mergeResolvedRanges(changed)
	size := merged.encodedBytes()
	return merged, size <= maxUnreservedBytes || size <= maxStatesBytes && !v.passesOverOldest(merged)
}

// SpareBytes returns how much the states can grow before they reach their reserve. The result may be negative.
func (v ConsumerView) SpareBytes() int { return maxUnreservedBytes - v.states.encodedBytes() }

func (s *States) encodedBytes() int {
	text, _ := json.Marshal(s) // strings and integers cannot fail
	return len(text)
}

// mergeResolvedRanges returns a copy of s in which only an unresolved dead letter separates two ranges.
func (v ConsumerView) mergeResolvedRanges(s *States) *States {
	merged := *s
	merged.Resolved = map[int][]offsetRangeState{}
	for partition, ranges := range s.Resolved {
		var out []offsetRangeState
		for _, r := range ranges {
			last := len(out) - 1
			if last < 0 || !v.canJoinRanges(partition, out[last].last, r.first) {
				out = append(out, r)
				continue
			}

			out[last].last = r.last
			if out[last].state != r.state {
				out[last].state = ResentOrDismissed
			}
		}
		merged.Resolved[partition] = out
	}
	return &merged
}

// passesOverOldest reports whether the changed states resolve dead letters, but none of the oldest unresolved ones.
func (v ConsumerView) passesOverOldest(changed *States) bool {
	_, oldestMs := v.Count()
	resolvesAny := false
	for l := range v.Unresolved(Position{}) {
		if deadLetterStateAt(changed.Resolved, l.Stored) == Unresolved {
			continue
		}
		if l.AtMs == oldestMs {
			return false
		}
		resolvesAny = true
	}
	return resolvesAny
}
