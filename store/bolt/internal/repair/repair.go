// Package repair builds a new bbolt file from what is readable in a damaged data directory.
//
// Offsets never move, and nothing that was deleted comes back without a warning. When in doubt, the repair keeps a
// record and refuses a retry. [Source.Rebuild] lists the steps.
//
// The repair works on rows and never opens the engine, which would take a damaged partition out of service and drop
// its entries in the write-ahead log. Its memory grows with the numbers of partitions and producers and with the
// extent of the damage, but not with the number of records.
//
// It reads the file with its own page walker, because bbolt trusts its pages. A lost branch page costs all rows below
// it, which can be all rows of a bucket. For what is lost, the new file has:
//
//   - Records: their offsets, as erased, and none of their idempotency keys.
//   - Events, or the base snapshot: one snapshot with the producers' final state, and a history of batches without
//     producers.
//   - The row of a segment or partition: one that is computed from the other rows.
//   - A block of producer IDs, or a counter: blocks for the surviving names, and a counter beyond all issued values.
//   - A Durable Stream's producers: a mark that makes the engine scan the stream's records.
//
// The report warns of each loss that users notice, and docs/recovery.md lists the damage that leaves no trace. Zeros at
// the end of the write-ahead log can hide all commits since the last checkpoint.
//
// The repair gives up if the list of buckets, the store's metadata row or its position in the write-ahead log is lost.
// Its caller also gives up if the result fails the integrity check.
package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/boltfile"
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/pid"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// A rebuild is one run of the repair.
type rebuild struct {
	source *Source
	out    *output
	report Report

	copying, verifying meter

	lostRows   [row.Buckets]bool // whether a bucket may have lost rows
	partitions []*partition      // sorted by uid
	byUID      map[uint64]*partition
	pids       pid.Registry[struct{}]
	latest     int64 // the latest time that the store's clock is known to have shown, in Unix ms
	clockJumps []clock.Jump
}

// Rebuild creates a bbolt file at path that has the source's intact data, including that of its write-ahead log.
// The store's own metadata row is copied unchanged.
func (s *Source) Rebuild(ctx context.Context, path string, o *bbolt.Options, p Progress) (_ *Report, err error) {
	out, err := createOutput(ctx, path, o)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, out.close()) }()

	r := &rebuild{source: s, out: out, byUID: map[uint64]*partition{}}
	r.copying, r.verifying = meter{report: p.Copying, total: s.Size()}, meter{report: p.Verifying}

	for _, step := range []func() error{
		r.copyRows,
		r.replayLog,
		r.readClock,
		r.listPartitions,
		r.deleteOrphanedRows,
		r.inspectPartitions,
		r.repairProducerIDs,
		r.repairPartitions,
		r.forgetKeysOfLostRecords,
		r.repairCounters,
		r.reportLostLog,
	} {
		if err := boltfile.Read(step); err != nil {
			return nil, err
		}
	}

	r.warnOfLostRows()
	return &r.report, out.finish()
}

// Progress receives the bytes done and the total of the two passes over the data.
type Progress struct{ Copying, Verifying func(done, total int64) }

// A meter counts the bytes of one pass.
type meter struct {
	report      func(done, total int64)
	done, total int64
}

func (m *meter) advance(bytes int) {
	const reportEveryBytes = 1 << 20
	before := m.done
	if m.done += int64(bytes); m.done/reportEveryBytes > before/reportEveryBytes {
		m.report(m.done, m.total)
	}
}

// forEachPartition calls step for each partition, and names the partition in its error.
func (r *rebuild) forEachPartition(step func(*partition) error) error {
	for _, p := range r.partitions {
		if err := cmp.Or(r.out.ctx.Err(), step(p)); err != nil {
			return fmt.Errorf("%v: %w", p, err)
		}
		r.out.countRead(boltfile.PageSize)
	}
	return nil
}
