package letters

import "slices"

// maxErasedRuns limits the number of offset ranges in [Marks.Erased]. The stored setting has a size limit, and
// must keep space for the ranges of resent and dismissed dead letters.
const maxErasedRuns = 2048

// RecordErased reports whether [Mailbox.NoteErased] has flagged the dead letter's original record as erased. It
// returns false if l is nil.
func (m Mailbox) RecordErased(l *Letter) bool {
	return l != nil && markAt(m.marks.Erased, l.Stored) == recordErased
}

// NoteErased returns updated marks that flag the dead letters of the given erased records, or nil if no dead
// letter needs a new flag. If the flags would take more than maxErasedRuns offset ranges, each partition's
// ranges are merged into one, which also flags the dead letters in between.
func (m Mailbox) NoteErased(originals []Position) *Marks {
	originals = slices.DeleteFunc(slices.Clone(originals), func(original Position) bool {
		l, _ := m.Find(original)
		return l == nil || m.RecordErased(l)
	})
	if len(originals) == 0 {
		return nil
	}
	slices.SortFunc(originals, Position.Compare)
	var theirs []*Letter
	for _, original := range slices.Compact(originals) {
		theirs = slices.AppendSeq(theirs, m.lettersForOriginal(original))
	}
	erased, count := m.rangesWithLettersMarked(m.marks.Erased, theirs, recordErased), 0
	for _, runs := range erased {
		count += len(runs)
	}
	if count > maxErasedRuns {
		for number, runs := range erased {
			erased[number] = []markedOffsetRange{{runs[0].first, runs[len(runs)-1].last, recordErased}}
		}
	}
	return &Marks{Topic: m.snapshot.topic, TopicID: m.snapshot.topicID, Runs: m.marks.Runs, Erased: erased}
}
