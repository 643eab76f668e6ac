package status

import (
	"fmt"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/store"
)

const (
	// longCheckpointWait is the length from which a single wait for a checkpoint counts towards the finding. The
	// share of time spent waiting would not do: a healthy bulk import waits most of the time, but never for long.
	longCheckpointWait = 5 * time.Second
	// slowCheckpointsAfter is the sum of long waits that raises the finding.
	slowCheckpointsAfter = time.Minute
	// checkpointsRecoveredAfter is the time without a long wait that ends the finding, and resets the sum.
	checkpointsRecoveredAfter = time.Minute
)

// A checkpointWatcher detects that appends keep waiting long for checkpoints. The engine reports only the total
// time of all waits. It commits nothing during a wait, so what is added between two commits is a single wait.
type checkpointWatcher struct {
	current time.Duration // how long appends have waited since the last commit
	long    longWaits
}

// longWaits sums up the long waits since checkpoints last kept up.
type longWaits struct {
	sum, longest time.Duration
	since, until time.Time
}

// observe takes in what has changed between two samples of the engine's statistics.
func (w *checkpointWatcher) observe(now time.Time, before, after *store.Stats) {
	if now.Sub(w.long.until).Abs() >= checkpointsRecoveredAfter {
		w.long = longWaits{}
	}

	waited := after.CheckpointWait - before.CheckpointWait
	if waited <= 0 || after.Commits != before.Commits {
		w.current = 0
		return
	}

	wasLong := w.current >= longCheckpointWait
	w.current += waited
	switch {
	case wasLong:
		w.long.sum += waited
	case w.current >= longCheckpointWait:
		w.long.sum += w.current
	default:
		return
	}

	if w.long.since.IsZero() {
		w.long.since = now.Add(-w.current)
	}
	w.long.until, w.long.longest = now, max(w.long.longest, w.current)
}

func (w *checkpointWatcher) findings() []openapi.Finding {
	if w.long.sum < slowCheckpointsAfter {
		return nil
	}

	return []openapi.Finding{{
		Level:    LevelAttention,
		Code:     CodeCheckpoints,
		Since:    codec.FormatTime(w.long.since),
		Sentence: fmt.Sprintf("Appends wait up to %.0f s for checkpoints.", w.long.longest.Seconds()),
		Advice: "The disk is too slow to move new records from the write-ahead log into the database file. " +
			"Check whether it has reached its limit for reads or writes, and what else uses it. " +
			"Nothing that was acknowledged is lost.",
	}}
}
