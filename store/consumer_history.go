package store

import "github.com/oncelog/oncelog/store/offsets"

// Past is what an engine remembers of the records that a consumer has passed in a partition. A position alone cannot tell
// a record that was handled from one that a seek has skipped. The zero value remembers nothing.
type Past struct {
	// Kept is false if the engine keeps no past, or has not begun to for this position, which an older release wrote.
	Kept bool
	// Handled are the offsets that the consumer has processed, even if a seek has moved it back since. Those that are
	// in [ConsumerPosition.Done] may be missing.
	Handled offsets.Set
	// From is where Handled begins to be complete. It rises when an engine drops the lowest ranges to keep Handled small.
	From int64
}

// Handled reports whether the consumer has ever committed the record at an offset as processed. It has not if the record
// still waits, was trimmed while it waited, lay before the consumer's start, or was passed by a seek. known is false if
// the engine cannot tell.
func (p *ConsumerPosition) Handled(offset int64) (handled, known bool) {
	if p.Past.Handled.Contains(offset) || p.Done.Contains(offset) {
		return true, true
	}
	return false, p.Past.Kept && offset >= p.Past.From
}
