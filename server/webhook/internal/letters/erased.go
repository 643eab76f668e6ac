package letters

import "slices"

// maxErasedRanges limits the number of offset ranges in [States.Erased]. The stored setting has a size limit, and
// must keep space for the ranges of resent and dismissed dead letters.
const maxErasedRanges = 2048

// RecordErased reports whether [ConsumerView.FlagErased] has flagged the dead letter's original record as erased. It
// returns false if l is nil.
func (v ConsumerView) RecordErased(l *DeadLetter) bool {
	return l != nil && deadLetterStateAt(v.states.Erased, l.Stored) == recordErased
}

// FlagErased returns updated marks that flag the dead letters of the given erased records, or nil if no dead
// letter needs a new flag. If the flags would take more than maxErasedRuns offset ranges, each partition's
// ranges are merged into one, which also flags the dead letters in between.
func (v ConsumerView) FlagErased(originals []Position) *States {
	originals = slices.DeleteFunc(slices.Clone(originals), func(original Position) bool {
		l, _ := v.Find(original)
		return l == nil || v.RecordErased(l)
	})
	if len(originals) == 0 {
		return nil
	}
	slices.SortFunc(originals, Position.Compare)
	var theirs []*DeadLetter
	for _, original := range slices.Compact(originals) {
		theirs = slices.AppendSeq(theirs, v.deadLettersForRecord(original))
	}
	erased, count := v.applyStateToRanges(v.states.Erased, theirs, recordErased), 0
	for _, ranges := range erased {
		count += len(ranges)
	}
	if count > maxErasedRanges {
		for number, ranges := range erased {
			erased[number] = []offsetRangeState{{ranges[0].first, ranges[len(ranges)-1].last, recordErased}}
		}
	}
	return &States{Topic: v.snapshot.topic, TopicID: v.snapshot.topicID, Resolved: v.states.Resolved, Erased: erased}
}
