package tails

import (
	"fmt"
	"maps"
)

// CheckTotals recomputes from the rows what the log updates incrementally, and describes the first difference. It
// visits all rows, so only tests should call it.
func (l *Log) CheckTotals() error {
	type totals struct {
		used          footprint
		obsoleteRows  int
		obsoleteBytes int64
	}
	type tailTotals struct {
		rows     int
		rowBytes int64
	}

	var want totals
	wantByTail := map[*tail]tailTotals{}
	for i := range l.rows {
		r := &l.rows[i]
		if !r.IsPinned() {
			r.countIn(&want.used, +1)
		}
		if r.IsObsolete() {
			want.obsoleteRows++
			want.obsoleteBytes += int64(r.bytes)
			continue
		}

		if r.tail != l.tails[r.UID] {
			return fmt.Errorf("the row %+v is not obsolete, but is not in its partition's tail", r.Key)
		}
		sum := wantByTail[r.tail]
		wantByTail[r.tail] = tailTotals{sum.rows + 1, sum.rowBytes + int64(r.bytes)}
	}

	wantLarge := map[uint64]bool{}
	for uid, t := range l.tails {
		if got := (tailTotals{t.rows, t.rowBytes}); got != wantByTail[t] {
			return fmt.Errorf("the tail of partition uid %d has %+v, want %+v", uid, got, wantByTail[t])
		}
		if t.isPinned {
			continue
		}

		want.used.memory += t.memoryBytes()
		if t.batchBytes >= l.limits.FlushBytes {
			wantLarge[uid] = true
		}
	}

	if got := (totals{l.used, l.obsoleteRows, l.obsoleteBytes}); got != want {
		return fmt.Errorf("the totals of the tails are %+v, want %+v", got, want)
	}
	if !maps.Equal(l.large, wantLarge) {
		return fmt.Errorf("the large tails are %v, want %v", l.large, wantLarge)
	}
	return nil
}
