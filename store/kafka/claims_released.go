package kafka

import (
	"maps"
	"sync"
)

// releaseWatchers tells this server's waiting claims about the leases that its other claims release. A waiting claim
// ignores new records in leased partitions, so it would otherwise miss them for up to claimPollInterval after a release.
type releaseWatchers struct {
	mu         sync.Mutex
	byConsumer map[string]map[*releaseWatcher]bool // by the consumer's transactional ID
}

// A releaseWatcher collects the releases of one consumer for one claim.
type releaseWatcher struct {
	mu        sync.Mutex
	released  map[int]int64 // the first unprocessed offset of each partition released since the last call of update
	interrupt func()
}

// watch starts collecting a consumer's releases. The caller must call stop.
func (all *releaseWatchers) watch(consumerID string) (w *releaseWatcher, stop func()) {
	all.mu.Lock()
	defer all.mu.Unlock()

	if all.byConsumer == nil {
		all.byConsumer = map[string]map[*releaseWatcher]bool{}
	}
	if all.byConsumer[consumerID] == nil {
		all.byConsumer[consumerID] = map[*releaseWatcher]bool{}
	}
	w = &releaseWatcher{released: map[int]int64{}, interrupt: func() {}}
	all.byConsumer[consumerID][w] = true

	return w, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		delete(all.byConsumer[consumerID], w)
		if len(all.byConsumer[consumerID]) == 0 {
			delete(all.byConsumer, consumerID)
		}
	}
}

// notify passes committed releases to the consumer's watchers. released maps each partition to its first unprocessed
// offset.
func (all *releaseWatchers) notify(consumerID string, released map[int]int64) {
	if len(released) == 0 {
		return
	}

	all.mu.Lock()
	defer all.mu.Unlock()
	for w := range all.byConsumer[consumerID] {
		w.add(released)
	}
}

func (w *releaseWatcher) add(released map[int]int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.Copy(w.released, released)
	w.interrupt()
}

// update writes the releases collected so far into the offsets at which a claim waits for records, and has interrupt
// called after the next release.
func (w *releaseWatcher) update(endOffsets []int64, interrupt func()) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for partition, offset := range w.released {
		if partition < len(endOffsets) { // the topic may have grown since the claim looked at it
			endOffsets[partition] = offset
		}
	}
	clear(w.released)
	w.interrupt = interrupt
}
