package push

import "context"

// inOrderPlaces is how many partitions of a push may have a request under way at concurrency 1.
const inOrderPlaces = 8

// plan is what a worker does until the next call of Set.
type plan struct {
	target  *Target         // nil: paused
	inOrder bool            // each partition has one open record at a time
	places  int             // the most requests under way
	ctx     context.Context //nolint:containedctx // ends when the plan is replaced
	end     context.CancelFunc
}

func newPlan(o *Options, t *Target) *plan {
	p := &plan{target: t, inOrder: true, places: inOrderPlaces}
	_, hasRanges := o.Log.(RangeLog)
	switch {
	case o.Serial:
		p.places = 1
	case hasRanges && t != nil && t.Concurrency > 1:
		p.inOrder, p.places = false, t.Concurrency
	}
	p.ctx, p.end = context.WithCancel(context.Background())
	return p
}
