package push

import (
	"context"
	"sync/atomic"
	"time"
)

// inOrderPermits limits the requests in flight across all partitions when each partition sends one record at a
// time.
const inOrderPermits = 8

// positionsTimeout limits how long delivery waits for the consumer's positions. The lookup covers all partitions, so an
// unavailable one would otherwise hold up the others.
const positionsTimeout = 2 * time.Second

// pushConfig is an immutable version of a worker's settings. Each call to [Worker.Set] replaces it.
type pushConfig struct {
	target  *Target         // nil while the push subscription is paused
	inOrder bool            // whether each partition delivers strictly in order, one record at a time
	permits int             // maximum number of requests in flight across all partitions
	ctx     context.Context // the context is cancelled when these settings are replaced
	cancel  context.CancelFunc

	// positions returns the consumer's positions from some time after these settings were made. All partitions
	// share one lookup.
	positions func() ([]Position, error)
}

func newPushConfig(o *Options, t *Target) *pushConfig {
	cfg := &pushConfig{target: t, inOrder: true, permits: inOrderPermits}
	_, hasRanges := o.Log.(RangeLog)
	switch {
	case o.Serial:
		cfg.permits = 1
	case hasRanges && t != nil && t.Concurrency > 1:
		cfg.inOrder, cfg.permits = false, t.Concurrency
	}

	cfg.ctx, cfg.cancel = context.WithCancel(context.Background())
	cfg.positions = newPositionsLookup(cfg.ctx, o.Log)
	return cfg
}

// newPositionsLookup returns a function that asks for the consumer's positions when it is first called, and gives all
// callers that result.
func newPositionsLookup(ctx context.Context, log Log) func() ([]Position, error) {
	return shareLookup(func() ([]Position, error) {
		limited, cancel := context.WithTimeout(ctx, positionsTimeout)
		defer cancel()
		return log.Positions(limited)
	})
}

// shareLookup returns a function that runs lookUp once, and gives all callers its result. Unlike with
// sync.OnceValues, they wait on a channel. Waiting for I/O on a mutex stops the virtual clock of testing/synctest.
func shareLookup(lookUp func() ([]Position, error)) func() ([]Position, error) {
	var (
		hasBegun  atomic.Bool
		done      = make(chan struct{})
		positions []Position
		err       error
	)

	return func() ([]Position, error) {
		if !hasBegun.Swap(true) {
			positions, err = lookUp()
			close(done)
		}

		<-done
		return positions, err
	}
}
