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
