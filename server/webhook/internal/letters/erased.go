package letters

import "slices"

// maxErasedRanges limits how many offset ranges are stored to flag dead letters whose original records were
// erased. They share one size-limited topic setting with the ranges of resent and dismissed dead letters, and
// must leave space for those.
const maxErasedRanges = 2048

// RecordErased reports whether the dead letter is flagged as the copy of a record that has since been erased.
// It returns false if l is nil. [ConsumerView.FlagErased] sets the flag.
func (v ConsumerView) RecordErased(l *DeadLetter) bool {
	return l != nil && deadLetterStateAt(v.states.Erased, l.Stored) == recordErased
}

// FlagErased flags the dead letters whose original records have been erased, so that their content is no longer
// shown or resent. It returns the new states for the caller to store, or nil if nothing changed.
//
// The flags are stored as offset ranges. If there are more than maxErasedRanges, each partition's ranges are
// merged into one, which errs on the safe side by also flagging the dead letters in between.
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

	erased := v.applyStateToRanges(v.states.Erased, theirs, recordErased)
	count := 0
	for _, ranges := range erased {
		count += len(ranges)
	}
	if count > maxErasedRanges {
		for number, ranges := range erased {
			erased[number] = []offsetRangeState{{ranges[0].first, ranges[len(ranges)-1].last, recordErased}}
		}
	}
	return &States{
		Topic:       v.snapshot.topic,
		TopicID:     v.snapshot.topicID,
		Resolved:    v.states.Resolved,
		Erased:      erased,
		RetryTopics: v.states.RetryTopics,
	}
}
