package delivery

import (
	"cmp"
	"fmt"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

// maxStuckFindings limits the stuck-partition alerts per consumer, because a broken worker can be stuck in a
// thousand partitions.
const maxStuckFindings = 8

// A stalledPartition tracks how long a consumer's committed offset has stayed the same in a partition where it
// lags.
type stalledPartition struct {
	offset, generation int64
	done               int64 // how many later records were finished at the last scan
	since              time.Time
	lastHolder         string // the member that was last seen to hold the partition at this offset, if any
	// firstUse and lastUse are when a worker was first and last seen to lease the partition at the current
	// committed offset. They are reset to zero when no worker has leased it for [Config.StuckAfter].
	firstUse, lastUse time.Time
}

// findStuckPartitions returns alerts for the partitions in which workers are active but commit no progress, as
// happens when a handler keeps failing on one record. A consumer without workers does not count as stuck; see
// [consumerStatus.newWorkersStoppedFinding].
func (s *consumerStatus) findStuckPartitions(c *store.Consumer, sc *scan) (findings []openapi.Finding) {
	lagging := map[int]stalledPartition{}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		if p.Lag == 0 || !p.WaitsFor.IsZero() {
			continue
		}

		stall, known := s.stalls[p.Partition]
		// While its target fails, a push tries its newest records first. Its position then stays, but it is not stuck.
		isPushProgressing := s.push != nil && p.Done.Count() != stall.done
		stall.updateFromScan(p, known && !isPushProgressing, sc)
		lagging[p.Partition] = stall
		if stall.lastUse.Sub(stall.firstUse) >= sc.stuckAfter && len(findings) < maxStuckFindings {
			findings = append(findings, s.newStuckPartitionFinding(p, &stall, sc))
		}
	}

	s.stalls = lagging
	return findings
}

// updateFromScan records the partition's current committed offset, and whether a worker is using the partition.
// If mayBeStalled is false, as when the partition did not lag in the previous scan, the stall begins now.
func (s *stalledPartition) updateFromScan(p *store.ConsumerPosition, mayBeStalled bool, sc *scan) {
	// A failing worker may take and release the partition's lease between two scans. The changed lease
	// generation reveals that, so it also counts as use.
	inUse := p.Holder != "" || mayBeStalled && p.Generation != s.generation
	if !mayBeStalled || s.offset != p.NextOffset {
		*s = stalledPartition{offset: p.NextOffset, since: sc.now}
	} else if !inUse && sc.now.Sub(s.lastUse) >= sc.stuckAfter {
		s.firstUse, s.lastUse = time.Time{}, time.Time{}
	}

	s.generation, s.done, s.lastHolder = p.Generation, p.Done.Count(), cmp.Or(p.Holder, s.lastHolder)
	if inUse {
		s.firstUse, s.lastUse = cmp.Or(s.firstUse, sc.now), sc.now
	}
}

// describeHolder returns a sentence, with a leading space, that names the worker of a stuck partition. One broken
// program can take all partitions from healthy ones, and the name tells the operator which program to stop.
func (s *consumerStatus) describeHolder(p *store.ConsumerPosition, stall *stalledPartition) string {
	switch {
	case s.push != nil || stall.lastHolder == "":
		return ""
	case p.Holder == "":
		return fmt.Sprintf(" The member %q was last seen to hold the partition.", stall.lastHolder)
	}
	return fmt.Sprintf(" The member %q holds the partition.", p.Holder)
}

func (s *consumerStatus) newStuckPartitionFinding(
	p *store.ConsumerPosition, stall *stalledPartition, sc *scan,
) openapi.Finding {
	since := stall.firstUse

	// The advice covers several cases, because the server cannot see whether the workers have a dead-letter
	// topic, or whether the handler fails, hangs or crashes its process.
	const ifProcessDies = " If the worker's process dies, a later record or one in another partition may be the cause, " +
		"because several records share a commit. " +
		"To find it, run one worker without concurrency and with max_records=1 (maxRecords, MaxRecords)."
	const remedy = " Look at the workers' log, and fix the handler." + ifProcessDies +
		" With a dead-letter topic, workers put a failing record aside by themselves. " +
		"If no dead letter will come, oncelog consumers seek can skip the record, but that leaves no copy. " +
		"If the work takes this long, raise --stuck-after."
	advice := "Its workers take the partition, but commit no progress, so the later records wait." + remedy
	switch {
	case s.push != nil:
		advice = "Its push gets no further than this record. " + s.adviseLookingAtPush(sc) +
			" If the target takes this long, raise --stuck-after."
	case p.Holder != "" && !s.activeAt.After(since):
		advice = fmt.Sprintf("A worker holds the partition, but has given no sign of life since %s. "+
			"It is busy with this record, or it has died. "+
			"At %s its lease ends, and another worker can take over.",
			codec.FormatTime(cmp.Or(s.activeAt, since)), codec.FormatTime(p.ExpiresAt)) + ifProcessDies
	case !p.Done.Empty():
		advice = "Its workers have finished later records, but not this one, and the others with its key wait." + remedy
	}

	return openapi.Finding{
		Level:     status.LevelAttention,
		Code:      status.CodeConsumerStuck,
		Topic:     s.id.topic,
		Consumer:  s.id.name,
		Since:     codec.FormatTime(since),
		Partition: new(p.Partition),
		Offset:    new(p.NextOffset),
		Advice:    advice,
		Sentence: fmt.Sprintf("The consumer %q is stuck at offset %d in partition %d of topic %q.",
			s.id.name, p.NextOffset, p.Partition, s.id.topic) + s.describeHolder(p, stall),
	}
}
