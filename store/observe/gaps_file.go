package observe

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"time"

	"github.com/oncelog/oncelog/store"
)

// The open gaps are saved to a file, because nothing else in the store shows that a producer's records are missing.

// gapSaveDelay is how long changes are collected before the file is rewritten. After a restore, a whole fleet leaves
// gaps at once, and writing all of them for each would take quadratic time.
const gapSaveDelay = time.Second

// saveGapsSoon schedules a save. The caller must hold e.mu.
func (e *Engine) saveGapsSoon() {
	if e.gapsFile == "" || e.hasUnsavedGaps {
		return
	}

	e.hasUnsavedGaps = true
	time.AfterFunc(gapSaveDelay, func() { e.saveGaps(e.reports.ctx) })
}

// saveGapsUnlessBusy brings a scheduled save forward, so that a new finding survives a crash right after it.
func (e *Engine) saveGapsUnlessBusy(ctx context.Context) {
	if e.saveLimiter.Allow() {
		e.saveGaps(ctx)
	}
}

// saveGaps writes the open gaps to the file, if they have changed. It does nothing once ctx has ended.
func (e *Engine) saveGaps(ctx context.Context) {
	e.saveMu.Lock()
	defer e.saveMu.Unlock()

	if ctx.Err() != nil {
		return
	}
	gaps, hasChanged := e.takeUnsavedGaps()
	if !hasChanged && !e.hasSaveFailed {
		return
	}

	err := e.replaceGapsFile(gaps)
	if err != nil && !e.hasSaveFailed {
		e.log.WarnContext(ctx, "the open gaps could not be saved; after a restart, the status page will not show them",
			slog.Any("error", err))
	}
	e.hasSaveFailed = err != nil
}

// takeUnsavedGaps returns a copy of all open gaps, and whether they have changed since the last call.
func (e *Engine) takeUnsavedGaps() (gaps []openGap, hasChanged bool) {
	e.mu.Lock()
	defer e.mu.Unlock()

	gaps = make([]openGap, 0, e.gaps.size)
	for g := range e.gaps.all {
		gaps = append(gaps, *g)
	}
	hasChanged, e.hasUnsavedGaps = e.hasUnsavedGaps, false
	return gaps, hasChanged
}

// replaceGapsFile writes the gaps to a temporary file, and renames it to gapsFile.
func (e *Engine) replaceGapsFile(gaps []openGap) error {
	data, err := json.Marshal(gaps)
	if err != nil {
		return err
	}
	if err := os.WriteFile(e.gapsFile+".new", data, 0o600); err != nil {
		return err
	}
	return os.Rename(e.gapsFile+".new", e.gapsFile)
}

// loadGaps restores the saved gaps, except those that have been closed since the file was written.
func (e *Engine) loadGaps() {
	var saved []openGap
	data, err := os.ReadFile(e.gapsFile)
	if err != nil || json.Unmarshal(data, &saved) != nil {
		return // the saved gaps are only diagnostics, so the server can start without them
	}

	for _, g := range saved {
		g.End = cmp.Or(g.End, g.Producer.BaseSeq) // releases before 0.14 did not save it
		g.isNamed = e.isNamed(g.Producer.ID)

		state, err := e.lookUpProducer(context.Background(), g.key())
		if err == nil {
			g.advance(state.Epoch, state.NextSeq)
		} else if store.CodeOf(err) != store.CodeUnknownProducerID {
			g.Over = true
		}
		e.restoreGap(&g)
	}
}

// restoreGap makes a saved gap known again, or has it removed from the file if it is over. One that was too young to
// be reported gets a new 30 seconds.
func (e *Engine) restoreGap(g *openGap) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if g.Over {
		e.saveGapsSoon()
		return
	}
	e.rememberRefusal(&g.RefusedAppend)
	e.trackGap(g)
}

// Close saves the open sequence gaps, and closes the wrapped engine.
func (e *Engine) Close() error {
	e.stopWatchingGaps()
	e.saveGaps(context.Background())
	return e.Engine.Close()
}
