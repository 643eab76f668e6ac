package consumers

import (
	"math/rand/v2"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/sequence"
)

// Each lease has a generation, which is a fencing token: a commit under any other generation is refused. All
// partitions take their generations from one counter.

// maxGenerationSkip bounds the random number of generations that are skipped after a restart.
const maxGenerationSkip = 1 << 32

// Generation returns the latest lease generation that is durable.
func (r *Registry) Generation() int64 { return r.generation }

// ApplyGenerationRow sets the latest generation from its stored row.
func (r *Registry) ApplyGenerationRow(value []byte) error { return row.Decode(value, &r.generation) }

// StartIssuing must be called after recovery, before the first call of NextGeneration. mayBeRolledBack says
// whether the data directory could have been restored from an old disk snapshot.
func (r *Registry) StartIssuing(mayBeRolledBack bool) {
	r.generationAtOpen, r.mayBeRolledBack = r.generation, mayBeRolledBack
}

// NextGeneration returns a generation that no lease has had before. staged is the last one that it returned for
// the current commit group, or 0. It changes nothing, so the caller must stage the result as a row.
//
// If the data directory was rolled back, workers may hold generations that the store no longer knows. Issuing one
// of them again would let two workers commit in one partition. So the first generation after startup skips a
// random number. The skips stop at half of the largest integer that clients can handle, after about two million
// restarts.
func (r *Registry) NextGeneration(staged int64) int64 {
	latest := max(r.generation, staged)
	if latest == r.generationAtOpen && r.mayBeRolledBack && latest < sequence.Max/2 {
		latest += rand.Int64N(maxGenerationSkip)
	}
	return latest + 1
}
