// Package delivery monitors consumer lag: how long unprocessed records have waited, whether workers are polling
// for them, and what blocks progress. It produces metrics, findings (status-page alerts), and the status page's
// list of lagging consumers.
//
// Start with [Watcher] in watcher.go, which periodically runs the scan in scan.go. findings.go decides which
// alerts to raise about lag, and missed.go reports records that were deleted before a consumer reached them.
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
	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

const (
	// minScansPerStuckAfter is how often consumer lag is checked within the alert threshold,
	// [Config.StuckAfter]. With a threshold of five minutes, it is checked at least once a minute.
	minScansPerStuckAfter = 5
	// watchedScanInterval is the pause between consumer scans while a client is watching the server's status.
	watchedScanInterval = 2 * time.Second
	// scanPauseFactor keeps clients from triggering consumer scans too often. If a scan took 100 ms, a client
	// cannot trigger another for 5 s.
	scanPauseFactor = 50
	// slowScanThreshold is how long a scan may run before the previous scan's result counts as stale.
	slowScanThreshold = time.Minute
	// maxFindings limits how many alerts about delayed consumers and webhook deliveries the status page lists.
	maxFindings = 50
)

// Config holds the dependencies and settings of a [Watcher].
type Config struct {
	Now func() time.Time
	// State returns the storage engine, or nil if it is not open. The error, if any, says why the server is
	// rejecting appends.
	State    func() (store.Engine, error)
	Draining context.Context // This context signals server shutdown, and belongs to no request.
	// Push returns the state of a consumer's webhook delivery, or nil if the consumer has none. It is called
	// only while the storage engine is open.
	Push func(ctx context.Context, topic, consumer string) (*Push, error)
	// StuckAfter is the alert threshold. An alert is raised if a record stays unprocessed for this long, or if
	// workers hold a partition for this long without committing.
	StuckAfter time.Duration
}

// Push is the state of a push, which is a consumer that the server runs itself to deliver records to a webhook
// URL.
type Push struct {
	Paused bool
	// Explain returns why webhook delivery is slow, in the Cause, Key, Sentence and Advice fields of the
	// result. All of them may be empty.
	Explain func() openapi.Finding
}

// Watcher periodically scans all consumers for lag. All open status pages share the results. It runs on a timer
// instead of a long-lived goroutine, because callers are not required to close a server.
type Watcher struct {
	// Waiting finds the arrival time of each consumer's oldest unprocessed record.
	Waiting *Waiting

	config   Config
	workers  workerTracker
	missed   *missedRecordsTracker
	settings *consumerSettingsCache
	once     sync.Once
	watchers atomic.Int64
	outdated atomic.Bool                        // set when a request changes a consumer, to trigger an early scan
	result   atomic.Pointer[consumerScanResult] // the result of the latest scan, or nil before the first

	// The remaining fields need no lock, because only scans use them and scans never overlap.
	lagging          map[consumerName]*lagTracker
	lookups          lookupScheduler
	lastScanEnd      time.Time
	lastScanDuration time.Duration
}

type consumerName struct{ topic, name string }

func nameOf(id settings.Key) consumerName { return consumerName{id.Topic, id.Consumer} }

type consumerScanResult struct {
	ended    time.Time
	delivery openapi.Delivery
	findings []openapi.Finding
	metrics  []consumerMetrics // only if scrapes are served from scans
	// waitingPushes holds the pushes of which an added partition waits for an older one.
	waitingPushes map[consumerName]store.Consumer
}

// New returns a Watcher. It does not scan until [Watcher.Begin] is called.
func New(c Config) *Watcher {
	engine := func() store.Engine {
		st, _ := c.State()
		return st
	}
	cache := newConsumerSettingsCache(engine, c.Now)
	waiting := newWaiting(c.Now)

	return &Watcher{
		Waiting:  waiting,
		lookups:  lookupScheduler{waiting: waiting},
		config:   c,
		settings: cache,
		missed:   newMissedRecordsTracker(cache.counted),
		lagging:  map[consumerName]*lagTracker{},
	}
}

// Begin starts the periodic consumer scans. Call it as soon as the storage engine is open. Further calls do
// nothing.
func (w *Watcher) Begin() { w.once.Do(func() { time.AfterFunc(0, w.scanConsumersIfDue) }) }

// Watch makes the consumer scans more frequent until stop is called. Use it while a client is watching the
// server's status.
func (w *Watcher) Watch() (stop func()) {
	w.watchers.Add(1)
	return func() { w.watchers.Add(-1) }
}

func (w *Watcher) scanConsumersIfDue() {
	if w.config.Draining.Err() != nil {
		return
	}

	pause := w.config.StuckAfter / minScansPerStuckAfter
	check := min(pause, time.Second)

	st, _ := w.config.State()
	if servesMetricsFromScans(st) {
		pause = min(pause, maxScannedMetricsAge)
	}
	if w.outdated.Load() {
		pause = min(pause, scanPauseFactor*w.lastScanDuration)
	} else if w.watchers.Load() > 0 {
		pause = min(pause, max(watchedScanInterval, scanPauseFactor*w.lastScanDuration))
	}

	if st != nil && time.Since(w.lastScanEnd) >= pause {
		w.outdated.Store(false)
		began := time.Now()
		ctx, cancel := context.WithTimeout(store.Peek(w.config.Draining), max(w.config.StuckAfter, time.Minute))
		w.scanConsumers(ctx, st)
		cancel()
		w.lastScanEnd, w.lastScanDuration = time.Now(), time.Since(began)
	}

	time.AfterFunc(check, w.scanConsumersIfDue)
}

// Report merges the findings (status-page alerts) about consumer lag with those of other components, and adds a
// summary of the lag. A webhook that is already reported as blocked gets no second alert for its lag.
//
// At most maxFindings alerts about delayed consumers are listed: the most severe one, and then the newest. That
// keeps long-abandoned consumers from crowding out a worker that has just died.
func (w *Watcher) Report(others []openapi.Finding) status.Report {
	var out status.Report
	var delayed []openapi.Finding
	blocked := map[consumerName]bool{}
	for _, f := range others {
		if f.Code == status.CodePushBlocked {
			delayed = append(delayed, f)
			blocked[consumerName{f.Topic, f.Consumer}] = true
		} else {
			out.Findings = append(out.Findings, f)
		}
	}
	out.Findings = append(out.Findings, w.missed.incidents.Findings(w.config.Now())...)

	last := w.result.Load()
	if last != nil {
		for i := range delayed {
			if push, waits := last.waitingPushes[consumerName{delayed[i].Topic, delayed[i].Consumer}]; waits {
				explainGrowthWait(&push, &delayed[i])
			}
		}

		for _, f := range last.findings {
			if !blocked[consumerName{f.Topic, f.Consumer}] {
				delayed = append(delayed, f)
			}
		}
	}

	sortWorstThenNewest(delayed)
	listed := min(len(delayed), maxFindings)
	out.Findings = append(out.Findings, delayed[:listed]...)
	out.Unlisted = delayed[listed:]
	if last == nil {
		return out
	}

	complete := last.delivery.Complete && w.isScanResultFresh(last)
	if complete {
		out.LookedAt = last.ended
	}
	if last.delivery.Consumers > 0 || !last.delivery.Complete {
		out.Delivery = new(last.delivery)
		out.Delivery.Complete = complete
		out.Delivery.UnlistedFindings = len(out.Unlisted)
	}
	return out
}

// sortWorstThenNewest puts the most severe alert first, because it may become the status page's headline, and
// sorts the rest from newest to oldest.
func sortWorstThenNewest(delayed []openapi.Finding) {
	slices.SortStableFunc(delayed, func(a, b openapi.Finding) int { return cmp.Compare(b.Since, a.Since) })
	if len(delayed) > 0 {
		worst := slices.MinFunc(delayed, status.WorstFirst)
		copy(delayed[1:], delayed[:slices.Index(delayed, worst)])
		delayed[0] = worst
	}
}

// isScanResultFresh reports whether the latest scan result can still be trusted. While the store is unresponsive, a
// scan can take minutes, and the previous result must not be presented as current.
func (w *Watcher) isScanResultFresh(last *consumerScanResult) bool {
	_, err := w.config.State()
	maxAge := w.config.StuckAfter/minScansPerStuckAfter + slowScanThreshold
	return problem.CodeOf(err) != store.CodeNotReady && time.Since(last.ended) < maxAge
}
