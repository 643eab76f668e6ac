package kafka

import (
	"testing"
	"time"
	"unsafe"

	"github.com/oncelog/oncelog/store"
)

// timeAgo returns a time on whose age the two clocks disagree. Package time offers no way to make one, so this copies
// the second word of a Time, which is its monotonic reading.
func timeAgo(t *testing.T, byWallClock, byMonotonicClock time.Duration) time.Time {
	t.Helper()
	now := time.Now()
	result, monotonic := now.Add(-byWallClock), now.Add(-byMonotonicClock)
	(*[2]int64)(unsafe.Pointer(&result))[1] = (*[2]int64)(unsafe.Pointer(&monotonic))[1]

	if now.Sub(result) != byMonotonicClock || now.Round(0).Sub(result) != byWallClock {
		t.Fatalf("got %v at %v; this helper must be adapted to the layout of time.Time", result, now)
	}
	return result
}

func TestCachesAgeByBothClocks(t *testing.T) {
	for name, c := range map[string]struct {
		byWallClock, byMonotonicClock time.Duration
		wantUsed                      bool
	}{
		"no time has passed":        {0, 0, true},
		"the machine was suspended": {time.Hour, 0, false},
		"the clock was set back":    {0, time.Hour, false},
	} {
		at := timeAgo(t, c.byWallClock, c.byMonotonicClock)
		producer := cachedProducerState{lastStoredAt: at, nextSeq: 1}

		var s Store
		s.lastPing.Store(&pingResult{sentAt: at})
		s.topics.byName = map[string]*topicMetadata{"t": {loadedAt: at}}
		s.owners.checkedAt = map[transactionQueueKey]time.Time{{}: at}
		s.fetches.maxBytes = defaultReadCacheBytes
		s.fetches.add(partitionKey{}, &fetchResult{sentAt: at})

		for cache, isUsed := range map[string]bool{
			"producer": producer.allowsSending(1, 0, producerExpiry{duration: time.Hour}),
			"ping":     s.checkMajorityReachable() == nil,
			"topic":    s.topics.getIfLoadedAfter("t", time.Now().Add(-time.Minute)) != nil,
			"owner":    s.owners.verify("", "", func() error { return store.NotOwner(1) }) == nil,
			"fetch":    s.fetches.find(partitionKey{}, func(*fetchResult) bool { return true }) != nil,
		} {
			if isUsed != c.wantUsed {
				t.Errorf("%s: the cached %s is used: %t, want %t", name, cache, isUsed, c.wantUsed)
			}
		}

		s.topics.deleteOutdated(t.Context())
		if isKept := len(s.topics.byName) > 0; isKept != c.wantUsed {
			t.Errorf("%s: the topic stays in memory: %t, want %t", name, isKept, c.wantUsed)
		}
	}
}

func TestOffsetsAreRefreshedWellBeforeKafkaDeletesThem(t *testing.T) {
	for _, c := range []struct {
		retention, age time.Duration
		wantDue        bool
	}{
		{7 * 24 * time.Hour, 30 * time.Minute, false},
		{7 * 24 * time.Hour, 2 * time.Hour, true},
		{10 * time.Minute, time.Minute, false},
		{10 * time.Minute, 5 * time.Minute, true},
	} {
		s := Store{offsetsRetention: c.retention}
		if got := s.isOffsetRefreshDue(time.Now().Add(-c.age).UnixMilli()); got != c.wantDue {
			t.Errorf("with a retention of %v, a refresh is due after %v: %t, want %t", c.retention, c.age, got, c.wantDue)
		}
	}
}
