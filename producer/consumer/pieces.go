package consumer

import (
	"cmp"
	"context"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/page"
)

// A claim waits for the server's disk, as a commit does. So a worker with a backlog and a quick handler claims the records
// for several calls of the handler at once, and commits after each call.

const (
	// defaultRecords is the default of MaxRecords, and of a claim's limit.
	defaultRecords = 100
	// quickTime is how long after a claim a worker still begins a piece of it. So other partitions get their turn almost
	// as soon as they would otherwise, and no record waits in the worker for long after it has been erased.
	quickTime = 20 * time.Millisecond
)

// inPieces calls do with pieces of a claim that have at most MaxRecords, and sets the limit of the next claim. do returns
// nil only if it has committed its piece. Records that are left over come again with the next claim.
func (w *worker) inPieces(ctx context.Context, claim *producer.Claim, do func(piece *producer.Claim) error) error {
	size, start := cmp.Or(w.MaxRecords, defaultRecords), time.Now()
	w.limit = w.MaxRecords
	for done := 0; ; {
		piece, end := *claim, min(done+size, len(claim.Stored))
		piece.Stored = claim.Stored[done:end:end] // a handler that appends must not overwrite the next piece
		if end < len(claim.Stored) {
			piece.NextOffset = claim.Stored[end].Offset
		}
		if err := do(&piece); err != nil || ctx.Err() != nil {
			return err
		}
		quick := time.Since(start) < quickTime
		if done = end; done < len(claim.Stored) && quick {
			continue
		}
		// A program that asks for fewer records than the default may rely on getting each one fresh from the server.
		if size >= defaultRecords && done >= size {
			if quick {
				done *= 2
			} else {
				done /= 2
			}
			w.limit = min(max(done/size, 1), page.MaxRecords/size) * size
		}
		return nil
	}
}
