package kafka

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store"
)

func TestLayoutIsSharedOnceAndDeletedWhenItExpires(t *testing.T) {
	var layouts keyLayouts
	before := keyLayout{strings.Repeat("a", 32), 2, 100}
	after := keyLayout{before.topicID, 3, 200}
	if got, ok := parseKeyLayout(before.recordKey()); !ok || got != before {
		t.Fatalf("parsing %s got %+v, %t; want %+v", before.recordKey(), got, ok, before)
	}

	layouts.applyRecord(before, []byte("true"))
	layouts.note(after)
	if got := layouts.growthOf(after.topicID, 3).earlierPartitions; got != 2 {
		t.Errorf("got %d earlier partitions, want 2", got)
	}

	unshared, expired := layouts.changes(time.Unix(150, 0))
	if !slices.Equal(unshared, []keyLayout{after}) || !slices.Equal(expired, []keyLayout{before}) {
		t.Errorf("got %v to share and %v to delete, want the new layout and the old one", unshared, expired)
	}

	layouts.applyRecord(before, nil)
	if got := layouts.growthOf(after.topicID, 3).earlierPartitions; got != 0 {
		t.Errorf("after the deletion, got %d earlier partitions, want 0", got)
	}
}

func FuzzParseKeyLayout(f *testing.F) {
	f.Add(keyLayout{strings.Repeat("a", 32), 2, 100}.recordKey())
	f.Add("layouts/a/-1/")
	f.Fuzz(func(t *testing.T, recordKey string) {
		if l, ok := parseKeyLayout(recordKey); ok && l.recordKey() != recordKey {
			t.Errorf("%q was parsed as %+v", recordKey, l)
		}
	})
}

func TestExpiredKeyStaysInTheRequestedPartition(t *testing.T) {
	now := uint32(time.Now().Unix())
	list := keyList{keys: []listedKey{{1, 0, now - 7200}, {2, 0, now}, {3, 0, now}, {3, 1, now}, {3, 2, now}}}

	for producerID, want := range map[int64]int{1: 1, 2: 0, 3: 1, 4: 1} {
		if got := list.partitionOf(producerID, 1, time.Hour); got != want {
			t.Errorf("key %d goes to partition %d, want %d", producerID, got, want)
		}
	}
}

// A delayed append may store its key with the old number of partitions after the first listing.
func TestKeysAreListedAgainAfterTheTopicHasGrown(t *testing.T) {
	for _, c := range []struct {
		listedAfter, age time.Duration
		wantCurrent      bool
	}{
		{growthHold, growthHold, true},
		{growthHold, relistAfter, false},
		{relistAfter, time.Hour, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			grown := grownTopic{topicGrowth: topicGrowth{noticedAt: time.Now()}}
			grown.list.Store(&keyList{requestedAt: grown.noticedAt.Add(c.listedAfter)})
			time.Sleep(c.age)

			if got := grown.currentList() != nil; got != c.wantCurrent {
				t.Errorf("a list from after %s is current after %s: %t, want %t", c.listedAfter, c.age, got, c.wantCurrent)
			}
		})
	}
}

// The store has no connection, so shareLayout would panic if it had to write.
func TestAppendsAtMidnightNeedNoWriteOfALayout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Store
		s.keys.init(0, 24*time.Hour, time.Hour)
		topic := &topicMetadata{Topic: store.Topic{ID: strings.Repeat("a", 32), Partitions: 2}}
		s.layouts.applyRecord(keyLayout{topic.ID, 2, time.Now().Add(25 * time.Hour).Unix()}, []byte("true"))

		const days = 3
		written := 0
		for range days * 24 {
			if err := s.shareLayout(t.Context(), topic); err != nil {
				t.Fatal(err)
			}

			unshared, _ := s.layouts.changes(time.Now())
			for _, layout := range unshared {
				s.layouts.applyRecord(layout, []byte("true"))
				written++
			}
			time.Sleep(time.Hour)
		}

		if written > days+1 {
			t.Errorf("the periodic exchange wrote %d layouts in %d days, want one a day", written, days)
		}
	})
}
