package letters

import "slices"

// maxErasedRuns limits [Marks.Erased], so that it leaves room in the setting for the marks that close letters.
const maxErasedRuns = 2048

// RecordErased reports whether [Mailbox.NoteErased] was told of a letter's record. The letter may be nil.
func (m Mailbox) RecordErased(l *Letter) bool {
	return l != nil && markAt(m.marks.Erased, l.Stored) == recordErased
}

// NoteErased returns marks which say that some records were erased; nil if that changes nothing for any letter. If there
// are too many such letters to list, those between them are marked as well.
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
