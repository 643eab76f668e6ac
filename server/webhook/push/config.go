package push

import "context"

// inOrderPermits limits the requests in flight across all partitions when each partition sends one record at a
// time.
const inOrderPermits = 8

// pushConfig is an immutable version of a worker's settings. Each call to [Worker.Set] replaces it.
type pushConfig struct {
	target  *Target         // nil while the push subscription is paused
	inOrder bool            // whether each partition delivers strictly in order, one record at a time
	permits int             // maximum number of requests in flight across all partitions
	ctx     context.Context // the context is cancelled when these settings are replaced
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
