package observe

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
)

// A lasting gap pages the operator, so a gap must not become one merely because the reorder buffer has given up on it.
// One lost TCP segment delays a batch for longer than that, and the producer's retries then fill the gap. Such a gap is
// therefore only watched at first, and is counted and logged if it is still open much later.

const (
	// lastingGapAge is how long a gap must stay open to count as lasting. Clients retry well within this time.
	lastingGapAge = 30 * time.Second
	// maxWatchedGaps bounds the memory and the timers. A gap that finds this many open ones is lasting at once.
	maxWatchedGaps = 4096
)

// gapReports coordinates the timers that report gaps with [Engine.Close].
type gapReports struct {
	mu   sync.Mutex      // held while a gap is looked up and reported
	ctx  context.Context // ends when the engine closes
	stop context.CancelFunc
}

func newGapReports() *gapReports {
	ctx, stop := context.WithCancel(context.Background())
	return &gapReports{ctx: ctx, stop: stop}
}

// A watchedGap is an open gap that is younger than lastingGapAge. It ends before the batch that was refused.
type watchedGap struct {
	refused            store.RefusedAppend
	isCountedAsPassing bool
	timer              *time.Timer
}

func (g *watchedGap) key() producerKey {
	return producerKey{g.refused.Partition, g.refused.Producer.ID}
}

// isClosedBy reports whether a producer that has come so far has filled the gap, or has left it for a new epoch.
func (g *watchedGap) isClosedBy(epoch, lastSeq int64) bool {
	refused := g.refused.Producer
	return epoch > refused.Epoch || epoch == refused.Epoch && lastSeq >= refused.BaseSeq-1
}

// watchGap makes a gap lasting after lastingGapAge, unless it is closed by then. The caller must hold e.mu.
func (e *Engine) watchGap(g *watchedGap) {
	if previous := e.watchedGaps[g.key()]; previous != nil {
		// A new gap shows that the previous one was filled through another gateway, or left for a new epoch.
		e.unwatchClosedGap(previous)
	}
	if len(e.watchedGaps) >= maxWatchedGaps {
		e.counts.LastingGaps++
		return
	}

	g.timer = time.AfterFunc(lastingGapAge, func() { e.reportGapIfOpen(g) })
	e.watchedGaps[g.key()] = g
}

// unwatchGapIfClosed stops watching the gap that a successful append has closed. The caller must hold e.mu.
func (e *Engine) unwatchGapIfClosed(stored *store.Append) {
	if len(e.watchedGaps) == 0 {
		return
	}

	p := stored.Producer
	g := e.watchedGaps[producerKey{stored.Partition, p.ID}]
	if g != nil && g.isClosedBy(p.Epoch, p.BaseSeq+int64(stored.Batch.Count)-1) {
		e.unwatchClosedGap(g)
	}
}

// unwatchClosedGap counts a watched gap as passing. The caller must hold e.mu.
func (e *Engine) unwatchClosedGap(g *watchedGap) {
	g.timer.Stop()
	delete(e.watchedGaps, g.key())
	if !g.isCountedAsPassing {
		e.counts.PassingGaps++
	}
}

// reportGapIfOpen counts and logs a gap whose time is up.
func (e *Engine) reportGapIfOpen(g *watchedGap) {
	e.reports.mu.Lock()
	defer e.reports.mu.Unlock()

	if e.reports.ctx.Err() != nil {
		return // Close saves the gap, so that the next start watches it again
	}
	isClosed := e.isClosedInEngine(g)
	if e.reports.ctx.Err() != nil || !e.finishWatching(g, isClosed) {
		return
	}

	e.saveUnresolvedSequenceGaps(e.reports.ctx)
	if r := &g.refused; e.warningLimiter.Allow() {
		e.log.WarnContext(e.reports.ctx, "a producer has left a gap, records are missing",
			slog.String("topic", r.Partition.Topic), slog.Int("partition", r.Partition.Number),
			slog.Int64("producer.id", r.Producer.ID), slog.Int64("producer.epoch", r.Producer.Epoch),
			slog.Int64("expected.seq", r.ExpectedSeq), slog.Int64("received.seq", r.Producer.BaseSeq))
	}
}

// isClosedInEngine asks the wrapped engine about a gap, because the missing batches may have gone through another
// gateway. A deleted topic closes its gaps. If the engine cannot tell, the gap counts as open.
func (e *Engine) isClosedInEngine(g *watchedGap) bool {
	producers, ok := store.As[store.Producers](e.Engine)
	if !ok {
		return false
	}

	p, err := producers.PartitionProducer(store.Peek(e.reports.ctx), g.refused.Partition, g.refused.Producer.ID)
	if err != nil {
		return store.CodeOf(err) == store.CodeUnknownTopic
	}
	return g.isClosedBy(p.Epoch, p.LastSeq())
}

// finishWatching counts a gap as passing or lasting, unless an append has closed it in the meantime.
func (e *Engine) finishWatching(g *watchedGap, isClosed bool) (isLasting bool) {
	e.mu.Lock()
	defer e.mu.Unlock()

	switch {
	case e.watchedGaps[g.key()] != g:
		return false
	case isClosed:
		e.unwatchClosedGap(g)
		return false
	}

	delete(e.watchedGaps, g.key())
	e.counts.LastingGaps++
	return true
}

// isWatched reports whether a producer's gap in a partition has yet to be reported.
func (e *Engine) isWatched(k producerKey) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.watchedGaps[k] != nil
}

// stopWatchingGaps stops the timers, and waits for a report that is in progress.
func (e *Engine) stopWatchingGaps() {
	e.reports.stop()
	e.reports.mu.Lock()
	defer e.reports.mu.Unlock()

	e.mu.Lock()
	defer e.mu.Unlock()
	for _, g := range e.watchedGaps {
		g.timer.Stop()
	}
}
