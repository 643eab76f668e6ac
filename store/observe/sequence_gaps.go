package observe

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"

	"github.com/oncelog/oncelog/store"
)

// isResolvedByAppend reports whether a trouble is over once its producer has stored a sequence. A new epoch always ends it. In the
// same epoch, later records do not make up for a reused sequence: they may come from another program with the same id.
func isResolvedByAppend(t *store.Trouble, epoch, seq int64) bool {
	if epoch != t.Producer.Epoch {
		return epoch > t.Producer.Epoch
	}
	return t.Code == store.CodeOutOfOrderSequence && seq >= t.ExpectedSeq ||
		t.Code == store.CodeSequenceOverlap && seq >= max(t.LastSeq(), t.ExpectedSeq)
}

// saveOpenSequenceGaps writes the open gaps to the file, because nothing else in the store shows that records are
// missing.
func (e *Engine) saveOpenSequenceGaps(ctx context.Context) {
	if e.gapsFile == "" {
		return
	}
	e.saveMu.Lock()
	defer e.saveMu.Unlock()
	open := []store.Trouble{}
	for _, t := range e.Troubles() {
		if t.Code == store.CodeOutOfOrderSequence && !t.Over {
			open = append(open, t)
		}
	}
	data, err := json.Marshal(open)
	if err == nil {
		err = os.WriteFile(e.gapsFile+".new", data, 0o600)
	}
	if err == nil {
		err = os.Rename(e.gapsFile+".new", e.gapsFile)
	}
	if err != nil {
		e.log.WarnContext(ctx, "the open gaps could not be saved; after a restart, the status page will not show them", slog.Any("error", err))
	}
}

// loadOpenSequenceGaps reads the gaps that were open, without those that have been closed since the file was written.
func (e *Engine) loadOpenSequenceGaps() {
	var open []store.Trouble
	data, err := os.ReadFile(e.gapsFile)
	producers, ok := store.As[store.Producers](e.Engine)
	if err != nil || !ok || json.Unmarshal(data, &open) != nil {
		return // the server works without them
	}
	for i := range open {
		t := &open[i]
		p, err := producers.PartitionProducer(context.Background(), t.Partition, t.Producer.ID)
		if code := store.CodeOf(err); code != "" && code != store.CodeUnknownProducerID || code == "" && isResolvedByAppend(t, p.Epoch, p.LastSeq()) {
			continue
		}
		*e.getOrCreateTrouble(&t.RefusedAppend) = *t
		*e.refusals.getOrCreate(t.Producer.ID) = []store.RefusedAppend{t.RefusedAppend}
		e.producers.getOrCreate(producerKey{t.Partition, t.Producer.ID}).gap = sequenceGap{epoch: t.Producer.Epoch, end: t.Producer.BaseSeq, lasting: true}
	}
}

// Close saves the open gaps and closes the engine.
func (e *Engine) Close() error {
	e.saveOpenSequenceGaps(context.Background())
	return e.Engine.Close()
}
