package consumer

import (
	"context"
	"testing"

	"github.com/oncelog/oncelog/producer"
)

// A batch can be cut differently from the one that left results over. Using those for fewer records would store some
// results twice, and using them for more would lose some.
func TestLeftoverResultsServeOnlyTheSameRecords(t *testing.T) {
	page := []producer.Stored{{Offset: 5}, {Offset: 6}, {Offset: 7}}
	for name, c := range map[string]struct {
		records []producer.Stored
		calls   int
	}{
		"the same records": {page[:2], 0},
		"fewer records":    {page[:1], 1},
		"more records":     {page, 1},
		"other records":    {page[1:], 1},
	} {
		calls := 0
		r := transactionRunner{handle: func(context.Context, *producer.Tx, []producer.Stored) error {
			calls++
			return nil
		}}
		b := &handlerBatch{
			source: &serialPartition{partitionLease: &partitionLease{handlerCtx: t.Context()}},
			page:   &recordPage{leftoverCall: &callResults{firstOffset: 5, inputRecords: 2}},
		}

		if _, err := r.resultsOf(t.Context(), b, c.records); err != nil || calls != c.calls {
			t.Errorf("%s: got %d handler calls and %v, want %d and no error", name, calls, err, c.calls)
		}
	}
}
