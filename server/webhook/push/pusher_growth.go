package push

import (
	"net/http"
	"time"
)

// awaitedLookupInterval is how long all failures share one lookup of the offsets for which added partitions wait.
const awaitedLookupInterval = time.Second

// lookUpAwaitedOffset returns the offset for which added partitions wait, if that decides whether the attempt is its
// record's last. Otherwise, or if the lookup fails, it returns 0. The caller must not hold Worker.mu.
//
// The lease cannot carry this offset, because the wait may begin later: when the topic grows, or when an added
// partition gets its first record.
func (pp *partitionPusher) lookUpAwaitedOffset(cfg *activeConfig, a *Attempt) int64 {
	// A failed connection says nothing about the key, even if it is a proxy's. If it counted, a target that goes down
	// after one success would turn the backlog into dead letters.
	isProxysFailedConnection := a.Status == http.StatusBadGateway || a.Status == http.StatusGatewayTimeout
	mayBeKeysFault := a.mayBeCausedByRecord() && !isProxysFailedConnection || a.noResponseCause == causeTimeout
	if a.Delivered() || !mayBeKeysFault || pp.inOrder || !cfg.target.canGiveUp() {
		return 0
	}

	w := pp.w
	w.mu.Lock()
	isNeeded := pp.window.DependsOnAwaitedOffset(a.Offset)
	if isNeeded && time.Since(w.awaitedLookupAt) >= awaitedLookupInterval {
		w.awaitedLookup, w.awaitedLookupAt = newPositionsLookup(cfg.ctx, w.opts.Log), time.Now()
	}
	lookUp := w.awaitedLookup
	w.mu.Unlock()

	if !isNeeded {
		return 0
	}

	positions, err := lookUp()
	if err != nil || pp.Partition >= len(positions) {
		return 0
	}
	return positions[pp.Partition].AwaitedOffset
}
