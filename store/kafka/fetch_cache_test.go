package kafka

import (
	"testing"
	"testing/synctest"
	"time"
)

func (c *fetchCache) has(partition int) bool {
	return c.find(partitionKey{number: partition}, func(*fetchResult) bool { return true }) != nil
}

func TestFetchCacheEvictsTheLeastRecentlyUsed(t *testing.T) {
	c := fetchCache{maxBytes: 250_000}
	add := func(partition int) {
		c.add(partitionKey{number: partition}, &fetchResult{bytes: 100_000, sentAt: time.Now()})
	}

	add(0)
	add(1)
	c.has(0)
	add(2)

	if !c.has(0) || c.has(1) || !c.has(2) {
		t.Errorf("partitions 0, 1 and 2 are cached: %t, %t, %t; want all but 1", c.has(0), c.has(1), c.has(2))
	}
}

func TestFetchCacheFreesExpiredResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := fetchCache{maxBytes: 1 << 20}
		c.add(partitionKey{}, &fetchResult{sentAt: time.Now()})

		time.Sleep(fetchCacheTTL)
		if c.has(0) {
			t.Error("an expired response was found, want none")
		}

		c.deleteExpired(t.Context())
		if c.bytes != 0 || len(c.byPartition) != 0 {
			t.Errorf("%d bytes in %d partitions are left, want none", c.bytes, len(c.byPartition))
		}
	})
}

func TestFetchThatWasInFlightDuringATrimIsNotCached(t *testing.T) {
	c := fetchCache{maxBytes: 1 << 20}
	inFlight := &fetchResult{sentAt: time.Now()}

	c.clear()
	c.add(partitionKey{}, inFlight)

	if c.has(0) {
		t.Error("the response was cached, want it left out")
	}
}

func TestBatchSampleLastsAsLongAsItsResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := fetchCache{maxBytes: 1 << 20}, partitionKey{topicID: [16]byte{1}}
		wantSize := func(when string, want batchSample) {
			t.Helper()
			if got := c.sampleRecentBatch(p.topicID); got != want {
				t.Errorf("%s, the size is %+v, want %+v", when, got, want)
			}
		}

		batches := []fetchedBatch{{encoded: make([]byte, 300), last: 2}}
		c.add(p, &fetchResult{next: 3, batches: batches, sentAt: time.Now()})
		c.add(p, &fetchResult{from: 3, next: 3, sentAt: time.Now()})
		c.add(partitionKey{}, &fetchResult{next: 1, sentAt: time.Now()})
		wantSize("after an empty response and one of another topic", batchSample{bytes: 300, offsets: 3})

		time.Sleep(fetchCacheTTL)
		c.deleteExpired(t.Context())
		wantSize("after the response has expired", batchSample{})
	})
}
