package store_test

import (
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store"
)

func TestEveryPossibleParentComesInAnEarlierRound(t *testing.T) {
	t.Parallel()
	// Kafka's own tools can give a topic more partitions than oncelog allows.
	partitions := make([]int, 2*store.MaxPartitions+1)
	for i := range partitions {
		partitions[i] = i
	}

	rounds := store.GroupParentsFirst(partitions, func(p int) int { return p })
	if !slices.Equal(slices.Concat(rounds...), partitions) {
		t.Fatal("the rounds do not have each partition once, in ascending order")
	}

	var roundOf []int
	for round, group := range rounds {
		roundOf = append(roundOf, slices.Repeat([]int{round}, len(group))...)
	}
	for _, child := range partitions {
		for had := 1; had <= child; had++ {
			if parent := child % had; roundOf[parent] >= roundOf[child] {
				t.Fatalf("partition %d does not come before %d, whose parent it is after a growth from %d", parent, child, had)
			}
		}
	}
}

func TestParentsOfLeavesOutEmptyAndRepeatedParents(t *testing.T) {
	t.Parallel()
	growths := &store.Growths{{5, 0}, {7, 2, 3, 4}} // from 2 to 4 partitions, and then to 8

	for partition, want := range [][]int{0: nil, 1: nil, 2: {0}, 3: nil, 4: {0}, 5: {1}, 6: {0, 2}, 7: {3}} {
		if got := growths.ParentsOf(partition); !slices.Equal(got, want) {
			t.Errorf("partition %d has the parents %v, want %v", partition, got, want)
		}
	}
	if got := (*store.Growths)(nil).ParentsOf(1); got != nil {
		t.Errorf("without a growth, the parents are %v, want none", got)
	}
}

func TestAwaitedOffsetsAreTheHighestThatAnyPartitionWaitsFor(t *testing.T) {
	t.Parallel()
	c := store.Consumer{Partitions: make([]store.ConsumerPosition, 6)}
	c.Partitions[2].WaitsFor = store.GrowthWait{Parent: 0, Before: 9}
	c.Partitions[3].WaitsFor = store.GrowthWait{Parent: 1, Before: 4}
	c.Partitions[4].WaitsFor = store.GrowthWait{Parent: 0, Before: 7}

	if got, want := c.AwaitedOffsets(), []int64{9, 4, 0, 0, 0, 0}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
