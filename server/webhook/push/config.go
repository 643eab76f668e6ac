package push

import "context"

// inOrderPermits is how many partitions of a push may have a request under way at concurrency 1.
const inOrderPermits = 8

// pushConfig is what a worker does until the next call of Set.
type pushConfig struct {
	target  *Target         // nil: paused
	inOrder bool            // each partition has one open record at a time
	permits int             // the most requests under way
	ctx     context.Context //nolint:containedctx // ends when the plan is replaced
	cancel  context.CancelFunc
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
	return cfg
}
