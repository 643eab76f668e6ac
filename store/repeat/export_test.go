package repeat

import "context"

// SetWork bounds what one request may read.
func (e *Engine) SetWork(bytes int) { e.readBudget = bytes }

// Searches is how many have not come to an end.
func (e *Engine) Searches() int { return len(e.searches) }

// Occupy waits for a principal's turn, and keeps it until free is called.
func (e *Engine) Occupy(ctx context.Context, principal string) (free func(), err error) {
	return e.acquireComparisonLock(ctx, principal)
}
