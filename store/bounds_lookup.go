package store

import (
	"context"
	"time"
)

// listBoundsTimeout limits how long an unavailable partition delays the lookups of its topic's other partitions.
const listBoundsTimeout = 2 * time.Second

// A BoundsLookup returns the bounds of a topic's partitions, for a caller that needs many of them. On a cluster, it
// lists them all when the first is needed, so its results are as old as that call. It is not safe for concurrent use.
type BoundsLookup struct {
	engine    Engine
	topic     string
	needsList bool
	listed    []Bounds
}

// NewBoundsLookup returns a lookup for the partitions of a topic.
func NewBoundsLookup(e Engine, topic string) *BoundsLookup {
	return &BoundsLookup{engine: e, topic: topic, needsList: e.Info().Clustered}
}

// Of returns the bounds of one partition.
func (l *BoundsLookup) Of(ctx context.Context, partition int) (Bounds, error) {
	if l.needsList {
		limited, cancel := context.WithTimeout(ctx, listBoundsTimeout)
		defer cancel()

		// One unavailable partition fails the whole list. Each is then looked up alone, and reports its own error.
		l.listed, _ = l.engine.TopicBounds(limited, l.topic)
		l.needsList = false
	}

	if 0 <= partition && partition < len(l.listed) {
		return l.listed[partition], nil
	}
	return l.engine.Bounds(ctx, Partition{Topic: l.topic, Number: partition})
}
