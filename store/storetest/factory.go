package storetest

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

// Factory tells the conformance suite how to open and restart the storage engine under test.
type Factory struct {
	// Open returns an empty engine that uses clock as its time source, if possible. Open must arrange for the
	// engine to be closed when t ends, and must tolerate that the suite has already closed it.
	Open func(t testing.TB, clock *Clock) store.Engine
	// OpenBounded returns an empty engine, as Open does, with the given limits on producer state. Leave it nil
	// if those limits are not configurable.
	OpenBounded func(t testing.TB, clock *Clock, b Bounds) store.Engine
	// Reopen stops s and returns a new engine on the same data. If kill is set, it simulates a power loss
	// instead of a clean shutdown. Leave it nil if the engine cannot be restarted.
	Reopen func(t testing.TB, s store.Engine, kill bool) store.Engine
	// Sweep makes the engine apply retention now. The engine must not apply retention at any other time. Leave
	// Sweep nil if retention cannot be triggered on demand.
	Sweep  func(t testing.TB, s store.Engine)
	Traits Traits
	// Differences lists subtests to skip because the engine fails them by design. It maps a subtest's name,
	// such as "Keys/at-least", to the reason.
	Differences map[string]string
}

// skipIfKnownDifference skips t if f.Differences lists it as a test that the engine fails by design.
func (f *Factory) skipIfKnownDifference(t testing.TB) {
	t.Helper()
	_, name, _ := strings.Cut(t.Name(), "/")
	if reason, ok := f.Differences[name]; ok {
		t.Skip("by design:", reason)
	}
}

// Traits describes limitations of an engine, or of the client used to access it, for which the suite relaxes
// its checks. The zero value means that the engine fully implements the contract of package store.
type Traits struct {
	// RealTime means that the engine uses the system clock and ignores the suite's fake [Clock].
	RealTime bool
	// Records means that reads return individual records instead of the original batches, so batch boundaries,
	// sizes and checksums cannot be compared.
	Records bool
	// Ranges means that the engine tracks sequence ranges but not batch boundaries. A batch whose sequences are all
	// stored is a duplicate if it has the same records, however old it is.
	Ranges bool
	// Gaps means that a transaction uses up offsets that hold no record, as Kafka's transaction markers do.
	Gaps bool
	// SealedIDs means that the engine verifies a producer ID by a hash of its owner that is embedded in the ID.
	// Another principal's ID is then reported as unknown instead of forbidden, and an owner's IDs need not
	// increase.
	SealedIDs bool
	// NoClose means that Close closes only the client, and leaves the engine behind it running.
	NoClose bool
}

// Clock is the time source of an engine under test. A clock from [NewClock] moves only when Add is called. The
// zero value follows the system clock.
type Clock struct {
	mu  sync.Mutex
	now time.Time
}

// NewClock returns a fake clock that is stopped at a fixed time.
func NewClock() *Clock {
	return &Clock{now: time.Date(2026, 1, 2, 3, 4, 5, 678e6, time.UTC)}
}

// Now returns the clock's current time.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.now.IsZero() {
		return time.Now()
	}
	return c.now
}

// Add moves the clock by d, which may be negative.
func (c *Clock) Add(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// Run tests an engine against the contract of package store. A test of an optional capability is skipped if the engine
// lacks it.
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
		{"Fence", testFences},
		{"Bookmarks", testBookmarks},
		{"Positions", testConsumerPositions},
		{"Claims", testPartitionLeases},
		{"Growth", testGrowth},
		{"Done", testOutOfOrderCompletion},
		{"KeepAndAfter", testLeaseExclusionAndConditionalCommits},
		{"Release", testReleaseByGeneration},
		{"Offers", testOffers},
		{"Abandoned", testAbandonedPartitions},
		{"Past", testProcessedOffsetHistory},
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
			return newEngineCaseAdapter(newTestEnv(t, f), topic)
		})
	})
}
