package observe

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"

	"github.com/oncelog/oncelog/store"
)

// isProducerErrorResolved reports whether a successful append with the given epoch and last sequence shows that
// the producer has recovered from the error t. A newer epoch always does. An append in the same epoch never
// resolves a sequence-reused error, because two programs may still be sharing the producer ID.
func isProducerErrorResolved(t *store.Trouble, epoch, seq int64) bool {
	if epoch != t.Producer.Epoch {
		return epoch > t.Producer.Epoch
	}
	return t.Code == store.CodeOutOfOrderSequence && seq >= t.ExpectedSeq ||
		t.Code == store.CodeSequenceOverlap && seq >= max(t.LastSeq(), t.ExpectedSeq)
}

// A savedGap is an entry of gapsFile.
type savedGap struct {
	store.Trouble
	// Watched is true if the gap was too young to be counted and logged.
	Watched bool `json:",omitzero"`
}

// saveUnresolvedSequenceGaps writes the unresolved sequence gaps to gapsFile. They must survive a restart, because
// nothing else in the store shows that a producer's records are missing.
func (e *Engine) saveUnresolvedSequenceGaps(ctx context.Context) {
	if e.gapsFile == "" {
		return
	}

	e.saveMu.Lock()
	defer e.saveMu.Unlock()

	open := []savedGap{}
	for _, t := range e.Troubles() {
		if t.Code == store.CodeOutOfOrderSequence && !t.Over {
			open = append(open, savedGap{t, e.isWatched(producerKey{t.Partition, t.Producer.ID})})
		}
	}

	if err := e.replaceGapsFile(open); err != nil {
		e.log.WarnContext(ctx, "the open gaps could not be saved; after a restart, the status page will not show them",
			slog.Any("error", err))
	}
}

// replaceGapsFile writes the gaps to a temporary file, and renames it to gapsFile.
func (e *Engine) replaceGapsFile(gaps []savedGap) error {
	data, err := json.Marshal(gaps)
	if err != nil {
		return err
	}
	if err := os.WriteFile(e.gapsFile+".new", data, 0o600); err != nil {
		return err
	}
	return os.Rename(e.gapsFile+".new", e.gapsFile)
}

// loadUnresolvedSequenceGaps restores the sequence gaps saved in gapsFile, except those that have been resolved since
// the file was written.
func (e *Engine) loadUnresolvedSequenceGaps() {
	var open []savedGap
	data, err := os.ReadFile(e.gapsFile)
	producers, ok := store.As[store.Producers](e.Engine)
	if err != nil || !ok || json.Unmarshal(data, &open) != nil {
		return // the saved gaps are only diagnostics, so the server can start without them
	}

	for i := range open {
		t := &open[i].Trouble
		p, err := producers.PartitionProducer(context.Background(), t.Partition, t.Producer.ID)
		code := store.CodeOf(err)
		lookupFailed := code != "" && code != store.CodeUnknownProducerID
		isResolved := code == "" && isProducerErrorResolved(t, p.Epoch, p.LastSeq())
		if lookupFailed || isResolved {
			continue
		}
		e.restoreGap(&open[i])
	}
}

// restoreGap makes a saved gap known again. One that was too young to be reported gets a new 30 seconds.
func (e *Engine) restoreGap(saved *savedGap) {
	e.mu.Lock()
	defer e.mu.Unlock()

	t := &saved.Trouble
	*e.getOrCreateRejectionSummary(&t.RefusedAppend) = *t
	*e.refusals.getOrCreate(t.Producer.ID) = []store.RefusedAppend{t.RefusedAppend}
	e.producers.getOrCreate(producerKey{t.Partition, t.Producer.ID}).gap = sequenceGap{
		epoch:      t.Producer.Epoch,
		end:        t.Producer.BaseSeq,
		suspicious: true,
	}

	if saved.Watched {
		e.watchGap(&watchedGap{refused: t.RefusedAppend})
	}
}

// Close saves the unresolved sequence gaps, and closes the wrapped engine.
func (e *Engine) Close() error {
	e.stopWatchingGaps()
	e.saveUnresolvedSequenceGaps(context.Background())
	return e.Engine.Close()
}
