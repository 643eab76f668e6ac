package letters

import (
	"encoding/json"
	"strconv"

	"github.com/oncelog/oncelog/store"
)

// maxUnreservedBytes leaves a reserve for closing the oldest open dead letters. That is how a user frees space, but
// the first few can need ranges of their own, so completely full states could never shrink.
const maxUnreservedBytes = store.MaxSettingBytes - 4<<10

// Fit returns changed states in a form that leaves the reserve free, or false if there is none and the change may not
// use the reserve. If it must, it forgets whether neighbouring dead letters were resent or dismissed. It never forgets
// which ones are unresolved. The caller must still check that the result fits into its setting.
func (v ConsumerView) Fit(changed *States) (_ *States, fits bool) {
	if changed.encodedBytes() <= maxUnreservedBytes {
		return changed, true
	}

	// States may already fill the reserve, which releases before 0.18 do not keep. Refusing a change that needs no more
	// space would keep them from shrinking.
	merged := v.mergeResolvedRanges(changed)
	needsReserve := merged.encodedBytes() > max(maxUnreservedBytes, v.states.encodedBytes())
	return merged, !needsReserve || !v.passesOverOldest(merged)
}

// HasSpaceToResend reports whether the states could record that a dead letter was resent. The name of their
// setting counts towards its size.
func (v ConsumerView) HasSpaceToResend(l *DeadLetter, settingName string) bool {
	changed, fits := v.Fit(v.Resolve(l, Resent))
	return fits && len(settingName)+changed.encodedBytes() <= store.MaxSettingBytes
}

// Oldest returns the unresolved dead letter that was written first, or nil if there is none.
func (v ConsumerView) Oldest() (oldest *DeadLetter) {
	for l := range v.Unresolved(Position{}) {
		if oldest == nil || l.AtMs < oldest.AtMs {
			oldest = l
		}
	}
	return oldest
}

// SpareBytes returns how much the states can grow before they reach their reserve. The result may be negative.
func (v ConsumerView) SpareBytes() int { return maxUnreservedBytes - v.states.encodedBytes() }

// encodedBytes returns the length of the states' JSON. Each resend asks for it several times, and encoding thousands
// of ranges is slow, so it encodes only the first range of each partition, and counts the digits of the others.
func (s *States) encodedBytes() (n int) {
	keepFirstRanges := func(all map[int][]offsetRangeState) map[int][]offsetRangeState {
		firsts := map[int][]offsetRangeState{}
		for partition, ranges := range all {
			kept := min(1, len(ranges))
			firsts[partition] = ranges[:kept]
			for _, r := range ranges[kept:] {
				n += len(",") + r.encodedBytes()
			}
		}
		return firsts
	}

	short := *s
	short.Resolved, short.Erased = keepFirstRanges(s.Resolved), keepFirstRanges(s.Erased)
	text, _ := json.Marshal(&short) // strings and integers cannot fail
	return n + len(text)
}

func (r offsetRangeState) encodedBytes() int {
	var buffer [40]byte
	digits := len(strconv.AppendInt(strconv.AppendInt(buffer[:0], r.first, 10), r.last, 10))
	if r.state == ResentOrDismissed {
		return digits + len("[,,2,4]")
	}
	return digits + len("[,,1]")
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
