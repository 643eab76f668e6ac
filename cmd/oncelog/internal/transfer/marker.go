package transfer

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/producer"
)

// This file rules out a rollback of the target once retention has deleted the records that rollback.go compares.
//
// If both servers use the same offsets, it is enough that the target ends at the source's committed offset.
// Otherwise each complete run leaves a marker on the target: a producer name that contains a hash of the topic's
// committed offsets. The marker is written after the records, so a rollback that loses records loses it too.
// Unlike an idempotency key, a name does not expire, and unlike a consumer, it has no lag that could raise alerts.
//
// Failed requests are ignored here, because without a marker, the next run only warns that it could not check.

// markerNames returns the marker for the current progress of each topic that needs one, by topic name.
func markerNames(work []Partition) map[string]string {
	progress, offsetsDiffer := map[string][]byte{}, map[string]bool{}
	for i := range work {
		p := &work[i]
		if p.targetEnd == 0 {
			continue
		}

		progress[p.Topic] = fmt.Appendln(progress[p.Topic], p.Consumer, p.keyPrefix, p.committed)
		if p.targetEnd != p.committed {
			offsetsDiffer[p.Topic] = true
		}
	}

	names := map[string]string{}
	for topic := range offsetsDiffer {
		names[topic] = fmt.Sprintf("copied-%.16x", sha256.Sum256(progress[topic]))
	}
	return names
}

// verifyWithoutRecords clears Unverified for the partitions whose offsets or marker show that nothing was lost.
func (c *Copier) verifyWithoutRecords(ctx context.Context, work []Partition) {
	var doubtful []*Partition
	for i := range work {
		switch p := &work[i]; {
		case p.targetEnd == p.committed:
			p.Unverified = false
		case p.Unverified && p.targetEnd > 0: // a marker says nothing about a partition that is empty on the target
			doubtful = append(doubtful, p)
		}
	}

	markers := markerNames(work)
	_ = fanout.Each(ctx, doubtful, func(p *Partition) error {
		_, err := c.Target.Producer(ctx, markers[p.Topic])
		p.Unverified = err != nil
		return onlyRateLimit(err)
	})
}

// outdatedMarkers returns the markers of the topics that have records to copy.
func outdatedMarkers(work []Partition) []string {
	var outdated []string
	markers := markerNames(work)
	for i := range work {
		if p := &work[i]; p.Offset < p.End && markers[p.Topic] != "" {
			outdated = append(outdated, markers[p.Topic])
			delete(markers, p.Topic)
		}
	}
	return outdated
}

// deleteOutdatedMarkers must be called before the committed offsets change. After that, a run that follows a crash
// could no longer compute the markers' names, and they would stay forever.
func (c *Copier) deleteOutdatedMarkers(ctx context.Context, work []Partition) {
	_ = fanout.Each(ctx, outdatedMarkers(work), func(name string) error {
		return onlyRateLimit(c.Target.DeleteProducer(ctx, name))
	})
}

// writeMarkers records on the target that it has all records up to the committed offsets.
func (c *Copier) writeMarkers(ctx context.Context, work []Partition) {
	names := slices.Collect(maps.Values(markerNames(work)))
	_ = fanout.Each(ctx, names, func(name string) error {
		_, err := c.Target.ClaimProducer(ctx, name)
		return onlyRateLimit(err)
	})
}

// onlyRateLimit returns err if it is a rate limit, which package fanout retries, and nil otherwise.
func onlyRateLimit(err error) error {
	if errors.Is(err, producer.CodeRateLimited) {
		return err
	}
	return nil
}
