package kafka

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

// Two gateways can stage the same write in the same millisecond, so the time alone does not identify an attempt.
func TestOnlyTheSameBatchesAreAnOwnAttempt(t *testing.T) {
	t.Parallel()
	at := time.UnixMilli(1_700_000_000_000)
	aborted := []store.Ack{{BaseOffset: 0, AppendedAt: at}, {BaseOffset: 4, AppendedAt: at}}
	last := []store.Ack{{BaseOffset: 3, AppendedAt: at}, {BaseOffset: 7, AppendedAt: at}}
	write := preparedAppends{attempts: [][]store.Ack{aborted, last}}

	for name, c := range map[string]struct {
		second        store.Ack
		wantDuplicate bool
	}{
		"the same batches":  {last[1], false},
		"another offset":    {store.Ack{BaseOffset: 8, AppendedAt: at}, true},
		"another time":      {store.Ack{BaseOffset: 7, AppendedAt: at.Add(time.Millisecond)}, true},
		"another partition": {store.Ack{BaseOffset: 7, AppendedAt: at, Partition: new(2)}, true},
	} {
		stored := []store.Ack{last[0], c.second}
		stored[0].Duplicate, stored[1].Duplicate = true, true

		for _, got := range write.acksOfOwnAttemptOr(stored) {
			if got.Duplicate != c.wantDuplicate {
				t.Errorf("%s: got %+v, want Duplicate = %t", name, got, c.wantDuplicate)
			}
		}
	}
}
