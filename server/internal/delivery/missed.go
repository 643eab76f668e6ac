package delivery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

// A consumer misses records when retention or a trim deletes them before it has committed them. The server
// checks for that in each claim, and in the periodic scan. The claim catches a gap that a worker passes between two
// scans. The scan covers consumers whose workers have stopped, keep their leases, or never claim. Pushes report
// their missed records themselves.

// missedRecordsAttention is how long the alert stays active after a consumer has last missed a record.
const missedRecordsAttention = time.Hour

// A missedRecordsTracker raises the alerts about missed records. The same gap is seen again and again until the
// consumer commits past it, so the tracker remembers what it has counted. The zero value is ready to use, and it
// is safe for concurrent use.
type missedRecordsTracker struct {
	incidents status.Incidents

	mu      sync.Mutex
	counted map[settings.Key]map[int]int64 // for each consumer and partition, the offset below which all is counted
}

// countedUpTo returns the offset below which a consumer's missed records in a partition have been reported.
func (t *missedRecordsTracker) countedUpTo(id settings.Key, partition int) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.counted[id][partition]
}

// report adds the records that a consumer has missed below the offset end to its alert. countFrom returns how
// many of them are at or after an offset.
func (t *missedRecordsTracker) report(now time.Time, id settings.Key, partition int, end int64, countFrom func(offset int64) int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	records := countFrom(t.counted[id][partition])
	if records <= 0 {
		return
	}
	t.markCountedLocked(id, partition, end)
	t.incidents.Note(now, newMissedRecordsIncident(id.Topic, id.Consumer, records))
}

// ignoreBelow keeps the records below the offset end from being reported.
func (t *missedRecordsTracker) ignoreBelow(id settings.Key, partition int, end int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.markCountedLocked(id, partition, end)
}

func (t *missedRecordsTracker) markCountedLocked(id settings.Key, partition int, end int64) {
	if t.counted == nil {
		t.counted = map[settings.Key]map[int]int64{}
	}
	if t.counted[id] == nil {
		t.counted[id] = map[int]int64{}
	}
	t.counted[id][partition] = max(t.counted[id][partition], end)
}

// forgetDeletedConsumers ends the alerts of the consumers that isDeleted selects, and drops their state.
func (t *missedRecordsTracker) forgetDeletedConsumers(isDeleted func(consumerName) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.counted {
		if isDeleted(nameOf(id)) {
			delete(t.counted, id)
			t.incidents.End(status.CodeRecordsMissed, id.Topic, id.Consumer)
		}
	}
}

func newMissedRecordsIncident(topic, consumer string, records int64) status.Incident {
	return status.Incident{
		Code: status.CodeRecordsMissed, Topic: topic, Consumer: consumer, Count: records, Urgent: missedRecordsAttention,
		Sentence: func(named string, times int64) string {
			what, them := status.Grouped(times)+" records were", "them"
			if times == 1 {
				what, them = "1 record was", "it"
			}
			if named == "" { // so many consumers are affected that they share one alert
				return fmt.Sprintf("%s deleted from further topics before their consumers had committed %s.", what, them)
			}
			return fmt.Sprintf("%s deleted from topic %q before the consumer %q had committed %s.", what, topic, consumer, them)
		},
		Advice: "The consumer goes on with the oldest record that is left. Retention also deletes records that are still waiting, " +
			"so keep records for longer than the consumer's workers may be stopped or behind.",
	}
}

// Claimed raises an alert if records were deleted before the consumer reached them. Call it with the leases that
// a claim has granted to a worker.
func (w *Watcher) Claimed(ctx context.Context, st store.Engine, topic, consumer string, leases []store.Lease) {
	if !slices.ContainsFunc(leases, func(l store.Lease) bool { return l.Trimmed > 0 }) {
		return
	}
	consumers, _ := store.As[store.Consumers](st)
	t, topicErr := st.Topic(ctx, topic)
	c, consumerErr := consumers.Consumer(ctx, topic, consumer)
	if topicErr != nil || consumerErr != nil {
		return
	}
	id := settings.KeyOf(&t, strings.Clone(consumer)) // the name may be part of the request line, which must not be kept
	for _, l := range leases {
		if l.Partition < len(c.Partitions) {
			w.missed.report(w.config.Now(), id, l.Partition, l.NextOffset, func(offset int64) int64 {
				return min(l.Trimmed, countUncommitted(&c.Partitions[l.Partition], offset, l.NextOffset))
			})
		}
	}
}

// IgnoreRecordsDeletedBeforeSeek keeps a seek to a deleted offset from raising an alert. Call it after every seek.
// A seek to offset 0 is a common way to say "from the beginning", and the consumer has not missed the records that
// were already deleted by then.
func (w *Watcher) IgnoreRecordsDeletedBeforeSeek(ctx context.Context, st store.Engine, p store.Partition, consumer string, offset int64) {
	bounds, err := st.Bounds(ctx, p)
	if err != nil || offset >= bounds.Earliest {
		return
	}
	if t, err := st.Topic(ctx, p.Topic); err == nil {
		w.missed.ignoreBelow(settings.KeyOf(&t, strings.Clone(consumer)), p.Number, bounds.Earliest)
	}
}

// findMissedRecords raises an alert if a consumer's committed offset lies before the start of a partition. It
// skips a scheduled job, which raises no alerts between its runs. Errors are ignored, because the next scan or
// claim finds the same gap.
func (w *Watcher) findMissedRecords(ctx context.Context, sc *scan, id settings.Key, c *store.Consumer) {
	if _, scheduled := w.settings.get(id); scheduled {
		return
	}
	overtaken := map[int]int64{} // the earliest offset of each partition with missed records that are not counted yet
	for i := range c.Partitions {
		if p := &c.Partitions[i]; sc.shouldCheckForMissedRecords(p) {
			earliest := sc.earliestOffset(ctx, store.Partition{Topic: c.Topic, Number: p.Partition})
			if p.NextOffset < earliest && countUncommitted(p, w.missed.countedUpTo(id, p.Partition), earliest) > 0 {
				overtaken[p.Partition] = earliest
			}
		}
	}
	if len(overtaken) == 0 {
		return
	}
	if push, err := w.config.Push(ctx, c.Topic, c.Name); push != nil || err != nil {
		return
	}
	// Read the consumer again, because c is older than the earliest offsets. A worker that commits its records and
	// then trims them would otherwise seem to have missed them.
	consumers, _ := store.As[store.Consumers](sc.engine)
	current, err := consumers.Consumer(ctx, c.Topic, c.Name)
	if err != nil {
		return
	}
	for i := range current.Partitions {
		p := &current.Partitions[i]
		earliest := overtaken[p.Partition]
		w.missed.report(sc.now, id, p.Partition, earliest, func(offset int64) int64 { return countUncommitted(p, offset, earliest) })
	}
}

// shouldCheckForMissedRecords reports whether the scan compares a position with the start of its partition. It
// does not if the consumer has never used the partition. If each check costs a request to a broker, it also
// leaves out the positions that are up to date or have moved recently.
func (sc *scan) shouldCheckForMissedRecords(p *store.ConsumerPosition) bool {
	if p.CommittedAt.IsZero() && p.Generation == 0 {
		return false
	}
	return !sc.remoteLookups || p.Lag > 0 && sc.now.Sub(p.CommittedAt) >= sc.stuckAfter
}

// earliestOffset returns the offset of a partition's oldest retained record, or 0 if the lookup fails. All
// consumers of a topic share one lookup.
func (sc *scan) earliestOffset(ctx context.Context, p store.Partition) int64 {
	if sc.earliestOfTopic != p.Topic {
		sc.earliestOfTopic, sc.earliest = p.Topic, map[int]int64{}
	}
	earliest, known := sc.earliest[p.Number]
	if !known {
		if bounds, err := sc.engine.Bounds(ctx, p); err == nil {
			earliest = bounds.Earliest
		}
		sc.earliest[p.Number] = earliest
	}
	return earliest
}

// countUncommitted returns how many offsets in [from, end) are at or after the consumer's position. It leaves out
// those that the consumer has finished out of order, or had handled before it was rewound.
func countUncommitted(p *store.ConsumerPosition, from, end int64) int64 {
	if from = max(from, p.NextOffset); from >= end {
		return 0
	}
	return end - from - p.Done.Union(p.Past.Handled).From(from).Below(end).Count()
}
