package kafka

import (
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/storetest"
)

// addResponseWithBatches caches a response of partition 0 with batches of 100 records each.
func addResponseWithBatches(t *testing.T, c *fetchCache, batches int) *fetchResult {
	t.Helper()
	records, err := encodeRecords(new(storetest.Texts(slices.Repeat([]string{"a"}, 100)...)))
	if err != nil {
		t.Fatal(err)
	}

	var response kmsg.FetchResponseTopicPartition
	for n := range batches {
		encoded := records.withHeader(noProducer, 0, time.Now())
		binary.BigEndian.PutUint64(encoded, uint64(100*n))
		response.RecordBatches = append(response.RecordBatches, encoded...)
	}
	r, err := indexFetch(&response, 0, lastStableOffset)
	if err != nil {
		t.Fatal(err)
	}

	r.sentAt = time.Now()
	c.add(partitionKey{}, &r)
	return &r
}

func buildPage(t *testing.T, c *fetchCache, r *fetchResult, offset int64, limit int) store.Records {
	t.Helper()
	page := pageBuilder{request: store.Read{MaxRecords: limit, MaxBytes: 1 << 20}, Records: store.Records{Next: offset}}
	if err := page.addBatches(r, c, partitionKey{}); err != nil {
		t.Fatal(err)
	}
	return page.Records
}

func TestPagesOfABatchShareItsConversion(t *testing.T) {
	c := fetchCache{maxBytes: 1 << 20}
	r := addResponseWithBatches(t, &c, 3)

	first, second := buildPage(t, &c, r, 0, 10), buildPage(t, &c, r, 10, 10)
	if len(second.Batches) != 1 || &first.Batches[0].Bytes[0] != &second.Batches[0].Bytes[0] {
		t.Errorf("the second page has %d batches, want only the very bytes of the first page", len(second.Batches))
	}

	across := buildPage(t, &c, r, 95, 10)
	if len(across.Batches) != 2 || across.Batches[1].BaseOffset != 100 || across.Next != 200 {
		t.Errorf("a page across two batches has %d, and ends at %d; want 2 and 200", len(across.Batches), across.Next)
	}
}

func TestBatchThatIsReadWholeIsNotKeptConverted(t *testing.T) {
	c := fetchCache{maxBytes: 1 << 20}
	buildPage(t, &c, addResponseWithBatches(t, &c, 3), 0, 300)

	if c.conversions.bytes != 0 {
		t.Errorf("conversions take %d bytes, want none", c.conversions.bytes)
	}
}

func TestConversionsEndWithTheirResponse(t *testing.T) {
	for name, end := range map[string]func(*fetchCache){
		"trim": (*fetchCache).clear,
		"expiry": func(c *fetchCache) {
			time.Sleep(fetchCacheTTL)
			c.deleteExpired(t.Context())
		},
		"eviction": func(c *fetchCache) {
			for range maxCachedFetchesPerPartition {
				c.add(partitionKey{}, &fetchResult{sentAt: time.Now()})
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := fetchCache{maxBytes: 1 << 20}
			r := addResponseWithBatches(t, &c, 2)
			if buildPage(t, &c, r, 0, 10); c.conversions.bytes == 0 {
				t.Fatal("no conversion is cached, want one")
			}

			end(&c)
			buildPage(t, &c, r, 100, 10) // by a read that had found the response before

			if c.conversions.bytes != 0 || c.conversions.byUse.Len() != 0 || len(c.conversions.byResponse) != 0 {
				t.Errorf("after the %s, conversions take %d bytes, want none", name, c.conversions.bytes)
			}
		})
	}
}

func TestConversionsTakeAQuarterOfTheCacheAtMost(t *testing.T) {
	const partitions, responseBytes = 10, 99_000
	c := fetchCache{maxBytes: 1_000_000}
	var newest *fetchResult
	for n := range partitions {
		newest = &fetchResult{bytes: responseBytes, sentAt: time.Now()}
		c.add(partitionKey{number: n}, newest)
	}

	for offset, size := range []int{100_000, 100_000, 100_000, 300_000} {
		converted := store.StoredBatch{Bytes: make([]byte, size)}
		converted.LastOffset = int64(offset)
		c.addConversion(partitionKey{number: partitions - 1}, newest, converted)
		if total := c.bytes + c.conversions.bytes; total > c.maxBytes {
			t.Errorf("after conversion %d, the cache has %d bytes, want at most %d", offset, total, c.maxBytes)
		}
	}

	for offset, want := range []bool{false, true, true, false} {
		if got := c.findConversion(newest, int64(offset)) != nil; got != want {
			t.Errorf("conversion %d is cached: %t, want %t", offset, got, want)
		}
	}
	if got := c.byUse.Len(); got != partitions-2 {
		t.Errorf("%d responses are left, want all but the two whose room the conversions need", got)
	}
}
