// Package delivery tells whether the consumers get their records: how long the oldest have waited, whether workers ask
// for them, and what holds them up. It makes the findings and metrics about that, and the overview's list.
package delivery

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

const (
	// minScansPerStuckAfter is how often the consumers are looked at within [Config.StuckAfter], at least.
	minScansPerStuckAfter = 5
	// While somebody watches, the next look follows after watchedPause, or after restraint times the duration of the last.
	watchedScanInterval = 2 * time.Second
	scanPauseFactor     = 50
	// slowScanThreshold is how long a look may take before the result of the previous one is out of date.
	slowScanThreshold = time.Minute
	// maxFindings limits the findings about pushes and consumers that are held up.
	maxFindings = 50
)

// Config is what a [Watcher] needs of its server.
type Config struct {
	Now func() time.Time
	// State returns the engine, or nil while there is none, and the reason if the server refuses appends.
	State    func() (store.Engine, error)
	Draining context.Context //nolint:containedctx // it ends when the server drains
	// Push returns the push of a consumer; nil if it has none. It is called only while there is an engine.
	Push func(ctx context.Context, topic, consumer string) (*Push, error)
	// StuckAfter, the period, is how long records may wait, and how long a partition may be in use without moving,
	// before that is a finding.
	StuckAfter time.Duration
}

// Push is a consumer's push.
type Push struct {
	Paused bool
	// Explain says why it is not faster, in a finding's Cause, Key, Sentence and Advice. It may know none of them.
	Explain func() openapi.Finding
}

// Watcher looks at all consumers again and again. However many pages are open, they share these looks. It uses a timer
// instead of a goroutine, because a server need not be closed.
type Watcher struct {
	// Waiting tells how long the records of consumers have waited.
	Waiting *Waiting

	config   Config
	workers  workerTracker
	settings settingsCache
	once     sync.Once
	watchers atomic.Int64
	outdated atomic.Bool                // somebody has changed a consumer, and expects to see the effect
	result   atomic.Pointer[scanResult] // of the last look

	// Only looks use the rest, one after the other.
	lagging          map[consumerName]*lagTracker
	listedAll        bool      // a look has found all consumers
	lastScanEnd      time.Time // of the last look
	lastScanDuration time.Duration
}

type consumerName struct{ topic, name string }

type scanResult struct {
	ended    time.Time
	delivery openapi.Delivery
	findings []openapi.Finding
}

// New returns a watcher. It does not look until [Watcher.Begin] is called.
func New(c Config) *Watcher {
	return &Watcher{Waiting: newWaiting(c.Now), config: c, settings: settingsCache{now: c.Now}, lagging: map[consumerName]*lagTracker{}}
}

// Begin begins the looks, once. Call it as soon as there is an engine.
func (w *Watcher) Begin() { w.once.Do(func() { time.AfterFunc(0, w.tick) }) }

// Watch makes the looks more frequent, until stop is called.
func (w *Watcher) Watch() (stop func()) {
	w.watchers.Add(1)
	return func() { w.watchers.Add(-1) }
}

func (w *Watcher) tick() {
	if w.config.Draining.Err() != nil {
		return
	}
	pause := w.config.StuckAfter / minScansPerStuckAfter
	check := min(pause, time.Second)
	if w.outdated.Load() {
		pause = min(pause, scanPauseFactor*w.lastScanDuration)
	} else if w.watchers.Load() > 0 {
		pause = min(pause, max(watchedScanInterval, scanPauseFactor*w.lastScanDuration))
	}
	if st, _ := w.config.State(); st != nil && time.Since(w.lastScanEnd) >= pause {
		w.outdated.Store(false)
		began := time.Now()
		ctx, cancel := context.WithTimeout(store.Peek(w.config.Draining), max(w.config.StuckAfter, time.Minute))
		w.scanConsumers(ctx, st)
		cancel()
		w.lastScanEnd, w.lastScanDuration = time.Now(), time.Since(began)
	}
	time.AfterFunc(check, w.tick)
}

// Report adds the findings of the last look to the others, and returns the figures about delivery.
//
// A push that the others call blocked gets no second finding. Of all findings about pushes and consumers that are held
// up, only the worst and the newest are listed: a worker that has just died must not hide behind forgotten consumers.
func (w *Watcher) Report(others []openapi.Finding) status.Report {
	var out status.Report
	var delayed []openapi.Finding
	blocked := map[consumerName]bool{}
	for _, f := range others {
		if f.Code == status.CodePushBlocked {
			delayed, blocked[consumerName{f.Topic, f.Consumer}] = append(delayed, f), true
		} else {
			out.Findings = append(out.Findings, f)
		}
	}
	last := w.result.Load()
	if last != nil {
		for _, f := range last.findings {
			if !blocked[consumerName{f.Topic, f.Consumer}] {
				delayed = append(delayed, f)
			}
		}
	}
	sortForListing(delayed)
	listed := min(len(delayed), maxFindings)
	out.Findings, out.Unlisted = append(out.Findings, delayed[:listed]...), delayed[listed:]
	if last == nil {
		return out
	}
	complete := last.delivery.Complete && w.isResultFresh(last)
	if complete {
		out.LookedAt = last.ended
	}
	if last.delivery.Consumers > 0 || !last.delivery.Complete {
		out.Delivery = new(last.delivery)
		out.Delivery.Complete, out.Delivery.UnlistedFindings = complete, len(out.Unlisted)
	}
	return out
}

// sortForListing puts the worst finding first, because it may become the headline, and then the others from new to old.
func sortForListing(delayed []openapi.Finding) {
	slices.SortStableFunc(delayed, func(a, b openapi.Finding) int { return cmp.Compare(b.Since, a.Since) })
	if len(delayed) > 0 {
		worst := slices.MinFunc(delayed, status.WorstFirst)
		copy(delayed[1:], delayed[:slices.Index(delayed, worst)])
		delayed[0] = worst
	}
}

// isResultFresh reports whether a result still holds. While the store does not answer, a look can take minutes, and the one
// before must not pass for the present.
func (w *Watcher) isResultFresh(last *scanResult) bool {
	_, err := w.config.State()
	return problem.CodeOf(err) != store.CodeNotReady && time.Since(last.ended) < w.config.StuckAfter/minScansPerStuckAfter+slowScanThreshold
}
