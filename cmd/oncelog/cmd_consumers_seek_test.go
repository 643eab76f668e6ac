package main

import (
	"testing"

	"github.com/oncelog/oncelog/store"
)

func TestSeekMovesEveryPossibleParentInAnEarlierRound(t *testing.T) {
	t.Parallel()
	seeks := make([]partitionSeek, store.MaxPartitions)
	for i := range seeks {
		seeks[i].partition = i
	}

	roundOf := map[int]int{}
	for round, group := range groupParentsFirst(seeks) {
		for _, s := range group {
			roundOf[s.partition] = round
		}
	}

	for child := range store.MaxPartitions {
		for had := 1; had <= child; had++ {
			if parent := child % had; roundOf[parent] >= roundOf[child] {
				t.Fatalf("partition %d is not moved before %d, which a topic of %d can split from it", parent, child, had)
			}
		}
	}
}
