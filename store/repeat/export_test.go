package repeat

import "context"

// MaxSearches is the number of unfinished searches that an engine keeps.
const MaxSearches = maxSearches

// SetReadBudget limits how many bytes one request may read.
func (e *Engine) SetReadBudget(bytes int) { e.readBudget = bytes }

// PendingSearches returns the number of unfinished searches.
func (e *Engine) PendingSearches() int { return len(e.searches) }

// AcquireComparisonLock waits for the comparison lock on behalf of a principal, and holds it until release is called.
func (e *Engine) AcquireComparisonLock(ctx context.Context, principal string) (release func(), err error) {
	return e.acquireComparisonLock(ctx, principal)
}
