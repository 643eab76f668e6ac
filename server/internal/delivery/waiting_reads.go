package delivery

import (
	"slices"
	"time"

	"github.com/oncelog/oncelog/server/internal/traits"
	"github.com/oncelog/oncelog/store"
)

// plannedReadBytes is how much a gateway fetches ahead from each partition. A larger first batch takes a request of its
// own. A higher limit would leave room for fewer partitions in a response.
const plannedReadBytes = 4 << 10

// A readPlanner builds the reads with which [Waiting] finds a consumer's first unprocessed record in each partition. It
// tells a gateway which reads will follow, so that one request to a broker fetches many of them.
type readPlanner struct {
	topic    string
	expected []store.ReadRange // the reads that the cache cannot save, in order
}

// newReadPlanner returns the planner for lookups in these partitions, in this order.
func newReadPlanner(
	st store.Engine, c *store.Consumer, partitions []int, cached arrivalTimesByPartition, now time.Time,
) readPlanner {
	planner := readPlanner{topic: c.Topic}
	if !traits.Of(st).RemoteLookups {
		return planner
	}

	for _, number := range partitions {
		entry, pos := cached[number], &c.Partitions[number]
		if now.Sub(entry.checkedAt) >= arrivalCacheTTL && !entry.isFirstUnprocessed(pos) {
			first := firstUnprocessedOffset(pos)
			planner.expected = append(planner.expected, store.ReadRange{Partition: number, From: first, To: first + 1})
		}
	}
	return planner
}

// readOf returns a read of one record from a partition, without its offset.
func (p *readPlanner) readOf(partition int) store.Read {
	read := store.Read{Partition: store.Partition{Topic: p.topic, Number: partition}, MaxRecords: 1, MaxBytes: 1}
	i := slices.IndexFunc(p.expected, func(r store.ReadRange) bool { return r.Partition == partition })
	if i < 0 || len(p.expected) == 1 {
		return read
	}

	read.MaxBytes = plannedReadBytes
	read.Plan = &store.ReadPlan{Upcoming: p.expected[i+1:], MaxBytes: (len(p.expected) - i) * plannedReadBytes}
	read.AsOf = time.Now().Add(-arrivalCacheTTL) // so that a record that was fetched ahead needs no further request
	return read
}
