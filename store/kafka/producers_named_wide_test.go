package kafka_test

import (
	"bytes"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/storetest"
)

func TestAppendOfANameLooksUpOnlyItsOwnTopic(t *testing.T) {
	t.Parallel()
	s := open(t)
	earlier, current := store.Partition{Topic: createTopic(t, s, 1)}, store.Partition{Topic: createTopic(t, s, 1)}
	id := claimName(t, s, current.Topic).ID
	if _, err := appendSequenced(t.Context(), s, earlier, id, 0, "x"); err != nil {
		t.Fatal(err)
	}

	var isLookedUp, isSaved atomic.Bool
	watched := openEditingResponses(t, func(response kmsg.Response) {
		if bytes.Contains(response.AppendTo(nil), []byte(earlier.Topic)) {
			isLookedUp.CompareAndSwap(false, kmsg.Key(response.Key()) == kmsg.DescribeConfigs)
			isSaved.CompareAndSwap(false, kmsg.Key(response.Key()) == kmsg.TxnOffsetCommit)
		}
	})
	if _, err := appendSequenced(t.Context(), watched, current, id, 0, "x"); err != nil || isLookedUp.Load() {
		t.Errorf("an append got %v, and looked up the other topic: %t; want neither", err, isLookedUp.Load())
	}

	// When the states are due to be renewed, an append saves them all.
	watched.SetOffsetsRetention(time.Nanosecond)
	if _, err := appendSequenced(t.Context(), watched, current, id, 1, "x"); err != nil || !isSaved.Load() {
		t.Errorf("a later append got %v, and saved the other topic's state: %t; want it saved", err, isSaved.Load())
	}

	if n := claimName(t, s, current.Topic); len(n.States) != 2 {
		t.Errorf("the name has the states %+v, want one in each topic", n.States)
	}
}

// Large bookmarks take the place of thousands of partitions.
func TestNameIsClaimedAlthoughItsStateExceedsOneBatchOfKafka(t *testing.T) {
	t.Parallel()
	const partitions = 400
	s := open(t)
	topic := createTopic(t, s, partitions)
	id := claimName(t, s, topic).ID

	if err := s.SaveBookmarks(t.Context(), id, topic, partitions, strings.Repeat("x", 3000)); err != nil {
		t.Fatal(err)
	}

	n := claimName(t, s, topic)
	if len(n.States) != partitions {
		t.Fatalf("the name has %d states, want %d", len(n.States), partitions)
	}
	next := store.Append{
		Partition: store.Partition{Topic: topic, Number: partitions - 1},
		Producer:  &store.ProducerSeq{ID: id, Epoch: n.Epoch, BaseSeq: 1},
		Batch:     storetest.Texts("x"),
	}
	if _, err := storetest.Append(t.Context(), s, "", next); err != nil {
		t.Errorf("the next batch got %v, want success", err)
	}
}
