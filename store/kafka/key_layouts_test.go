package kafka

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLayoutIsSharedOnceAndDeletedWhenItExpires(t *testing.T) {
	var layouts keyLayouts
	before := keyLayout{strings.Repeat("a", 32), 2, 100}
	after := keyLayout{before.topicID, 3, 200}
	if got, ok := parseKeyLayout(before.recordKey()); !ok || got != before {
		t.Fatalf("parsing %s got %+v, %t; want %+v", before.recordKey(), got, ok, before)
	}

	layouts.applyRecord(before, []byte("true"))
	if got := layouts.use(after); got != 2 {
		t.Errorf("got %d earlier partitions, want 2", got)
	}

	unshared, expired := layouts.changes(time.Unix(150, 0))
	if !slices.Equal(unshared, []keyLayout{after}) || !slices.Equal(expired, []keyLayout{before}) {
		t.Errorf("got %v to share and %v to delete, want the new layout and the old one", unshared, expired)
	}

	layouts.applyRecord(before, nil)
	if got := layouts.use(after); got != 0 {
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

// Other gateways may still store keys with the old number of partitions after the first listing.
func TestKeysAreListedAgainAfterTheTopicHasGrown(t *testing.T) {
	for _, c := range []struct {
		listedAfter, age time.Duration
		wantCurrent      bool
	}{
		{0, relistAfter[0], false},
		{relistAfter[0], relistAfter[0], true},
		{relistAfter[0], relistAfter[1], false},
		{relistAfter[1], time.Hour, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			grown := grownTopic{noticedAt: time.Now()}
			grown.list.Store(&keyList{requestedAt: grown.noticedAt.Add(c.listedAfter)})
			time.Sleep(c.age)

			if got := grown.currentList() != nil; got != c.wantCurrent {
				t.Errorf("a list from after %s is current after %s: %t, want %t", c.listedAfter, c.age, got, c.wantCurrent)
			}
		})
	}
}
