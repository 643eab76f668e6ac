package kafka

import (
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store/sequence"
)

func TestReleasesReachTheWaitingClaimsOfTheirConsumer(t *testing.T) {
	var all releaseWatchers
	w, stop := all.watch("mine")
	endOffsets := []int64{sequence.Max, sequence.Max, sequence.Max}
	interrupts := 0

	all.notify("mine", map[int]int64{0: 5}) // before the claim has begun to wait
	w.update(endOffsets, func() { interrupts++ })
	all.notify("other", map[int]int64{1: 6})
	all.notify("mine", nil)
	all.notify("mine", map[int]int64{2: 7, 3: 0})
	w.update(endOffsets, func() {})

	if want := []int64{5, sequence.Max, 7}; !slices.Equal(endOffsets, want) || interrupts != 1 {
		t.Errorf("got the offsets %v after %d interrupts, want %v after 1", endOffsets, interrupts, want)
	}

	stop()
	if len(all.byConsumer) != 0 {
		t.Errorf("%d consumers are still watched, want none", len(all.byConsumer))
	}
}
