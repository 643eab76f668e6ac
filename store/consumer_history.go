package store

import "github.com/oncelog/oncelog/store/offsets"

// Past records which offsets of a partition a consumer has actually processed. The committed offset alone
// cannot distinguish a record that was processed from one that a seek skipped. The zero value means that no
// history is available.
type Past struct {
	// Kept reports whether the engine has recorded which offsets the consumer processed. It is false if the
	// engine lacks that feature, or if the consumer's position was last written by an older release.
	Kept bool
	// Handled holds the offsets that the consumer has processed, even if it was rewound afterwards. Offsets
	// that are in [ConsumerPosition.Done] may be omitted.
	Handled offsets.Set
	// From is the offset from which the history of processed offsets (Handled) is complete. It increases when
	// the engine drops the oldest ranges to keep the history small.
	From int64
}

// Handled reports whether the consumer has ever committed the record at offset as processed. handled is false
// if the record is still pending, was trimmed before it was processed, precedes the consumer's starting offset,
// or was skipped by a seek. known is false if the engine cannot tell.
func (p *ConsumerPosition) Handled(offset int64) (handled, known bool) {
	if p.Past.Handled.Contains(offset) || p.Done.Contains(offset) {
		return true, true
	}
	return false, p.Past.Kept && offset >= p.Past.From
}
