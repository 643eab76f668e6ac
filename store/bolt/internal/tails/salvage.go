package tails

import (
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// Salvage returns the events of a row, given its joined pieces, or nil if they cannot be trusted.
//
// A row that fails its checksum is still used if it is well-formed and exactly one of its batches fails its own
// checksum. That locates the damage, which then costs only that batch. Its event is returned without it.
func Salvage(key, sealed []byte) []event.Event {
	events, err := decode(nil, sealed[:max(0, len(sealed)-row.SumLen)])
	if err != nil {
		return nil
	}
	if _, err := row.Unseal(key, sealed); err == nil {
		return events
	}

	corruptBatches := 0
	for i := range events {
		if b := events[i].Batch; b != nil && !records.IsIntactBatch(b) {
			events[i].Batch = nil
			corruptBatches++
		}
	}
	if corruptBatches != 1 {
		return nil
	}
	return events
}
