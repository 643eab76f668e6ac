package storetest

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

// Factory makes engines of one kind.
type Factory struct {
	// Open gives an empty engine that takes the time from clock if it can. The factory
	// sees to it that the engine is closed when t ends; the suite may have closed it
	// by then.
	Open func(t testing.TB, clock *Clock) store.Engine
	// OpenBounded is Open for an engine with bounds. Nil: it has none that can be set.
	OpenBounded func(t testing.TB, clock *Clock, b Bounds) store.Engine
	// Reopen ends an engine, with kill as loss of power would, and gives the one that
	// finds its data. Nil: the engine cannot be restarted.
	Reopen func(t testing.TB, s store.Engine, kill bool) store.Engine
	// Sweep makes the engine apply retention now, which it must not do at any other
	// time. Nil: it cannot be made to.
	Sweep  func(t testing.TB, s store.Engine)
	Traits Traits
	// Differences are the subtests that the engine does not pass by design, with the reasons.
	Differences map[string]string
}

// skipIfKnownDifference skips a test that the engine does not pass by design.
func (f *Factory) skipIfKnownDifference(t testing.TB) {
	t.Helper()
	_, name, _ := strings.Cut(t.Name(), "/")
	if reason, ok := f.Differences[name]; ok {
		t.Skip("by design:", reason)
	}
}

// Traits are what an engine, or the way to it, cannot express. The zero value is an
// engine that does all that package store says.
type Traits struct {
	// RealTime: the engine does not take the suite's clock.
	RealTime bool
	// Records: reads give single records and not the batches that they came in, so
	// that batch bounds, bytes and checksums cannot be compared.
	Records bool
	// Ranges: the engine does not know where stored batches end, so part of one, or several
	// together, are a duplicate and no overlap.
	Ranges bool
	// Gaps: a transaction takes up offsets that have no record.
	Gaps bool
	// SealedIDs: an id of somebody else looks like one that was never issued.
	SealedIDs bool
	// NoClose: closing the engine closes only the way to it.
	NoClose bool
}

// Clock is the time of an engine under test. It moves when it is told to. The zero value goes
// by itself.
type Clock struct {
	mu  sync.Mutex
	now time.Time
}

// NewClock gives a clock that stands at a fixed time.
func NewClock() *Clock {
	return &Clock{now: time.Date(2026, 1, 2, 3, 4, 5, 678e6, time.UTC)}
}

// Now gives the time.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.now.IsZero() {
		return time.Now()
	}
	return c.now
}

// Add moves the clock, back too.
func (c *Clock) Add(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// Run holds an engine to everything that package store promises. It needs [store.Topics],
// [store.Partitions] and [store.Producers]; what rests on further capabilities is skipped for
// engines without them.
func Run(t *testing.T, f Factory) {
	subjects := []struct {
		name string
		run  func(*testing.T, Factory)
	}{
		{"Topics", testTopics},
		{"AppendRule", testSequenceRules},
		{"Duplicates", testDuplicates},
		{"Limits", testAppendLimits},
		{"Units", testAtomicWrites},
		{"Keys", testIdempotencyKeys},
		{"RecordKeys", testPerRecordIdempotencyKeys},
		{"Names", testNamedProducers},
		{"Positions", testConsumerPositions},
		{"Claims", testClaims},
		{"Done", testOutOfOrderCompletion},
		{"KeepAndAfter", testKeptLeasesAndCommitPreconditions},
		{"Past", testHandledOffsetHistory},
		{"Settings", testSettings},
		{"Streams", testTopicClosingAndExpiry},
		{"Writers", testDurableStreamWriters},
		{"Producers", testProducers},
		{"Owners", testProducerIDOwnership},
		{"Expiry", testProducerExpiry},
		{"Bounds", testProducerStateLimits},
		{"Reads", testReads},
		{"Wait", testWaitForRecords},
		{"Headers", testBatchHeaders},
		{"Trim", testTrim},
		{"Erase", testErase},
		{"Segments", testSegments},
		{"Retention", testRetention},
		{"Snapshots", testSnapshots},
		{"Closing", testEngineClose},
		{"Concurrency", testConcurrency},
		{"Linearizability", testLinearizability},
		{"Restart", testRestart},
		{"Machine", testRandomOperationsAgainstModel},
	}
	for _, s := range subjects {
		t.Run(s.name, func(t *testing.T) { s.run(t, f) })
	}
	t.Run("Cases", func(t *testing.T) {
		if f.Reopen == nil {
			t.Skip("the cases restart the engine")
		}
		Cases(t, func(t testing.TB, topic string) CaseTarget {
			t.Helper()
			return newEngineCaseTarget(newTestEnv(t, f), topic)
		})
	})
}
