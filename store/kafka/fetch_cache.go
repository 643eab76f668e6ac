package kafka

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"time"
	"unsafe"
)

const (
	// defaultReadCacheBytes applies if [Options.ReadCacheBytes] is 0.
	defaultReadCacheBytes = 32 << 20
	// fetchCacheTTL limits how long a reader can get records that another server or Kafka itself has deleted.
	fetchCacheTTL = 5 * time.Second
	// maxCachedFetchesPerPartition keeps lookups short, while readers at different offsets still have one each.
	maxCachedFetchesPerPartition = 16
)

// A fetchCache keeps the latest Fetch responses of each partition. A response usually holds many pages, and a reader
// would otherwise download most of it again for each. The responses are never modified. The cache also keeps some of
// their batches in oncelog's format; see fetch_cache_conversions.go.
type fetchCache struct {
	maxBytes int64

	mu          sync.Mutex
	bytes       int64                            // of the responses; the conversions count their own
	byUse       list.List                        // of *cachedFetch, least recently used first
	byPartition map[partitionKey][]*list.Element // least recently used first
	newest      map[[16]byte]*fetchResult        // by topic id, the last added response that covers any offsets
	conversions convertedBatches
	clearedAt   time.Time
}

type cachedFetch struct {
	*fetchResult
	partition partitionKey
}

func fetchIn(e *list.Element) *cachedFetch {
	return e.Value.(*cachedFetch) //nolint:errcheck // only this type is ever stored
}

// memory estimates the bytes that a response takes in the cache.
func (r *fetchResult) memory() int64 {
	const overhead = 512
	return overhead + int64(r.bytes) + int64(cap(r.batches))*int64(unsafe.Sizeof(fetchedBatch{}))
}

// find returns a response of the partition that has not expired and satisfies match, or nil.
func (c *fetchCache) find(p partitionKey, match func(*fetchResult) bool) *fetchResult {
	c.mu.Lock()
	defer c.mu.Unlock()

	elements := c.byPartition[p]
	for i, e := range slices.Backward(elements) {
		if r := fetchIn(e).fetchResult; match(r) && ageOf(r.sentAt) < fetchCacheTTL {
			c.byUse.MoveToBack(e)
			c.byPartition[p] = append(slices.Delete(elements, i, i+1), e)
			return r
		}
	}
	return nil
}

// findCovering returns a response of the partition that has not expired and covers offset, or nil.
func (c *fetchCache) findCovering(p partitionKey, offset int64) *fetchResult {
	return c.find(p, func(r *fetchResult) bool { return r.from <= offset && offset < r.next })
}

// sampleRecentBatch returns the size of the first batch in a topic's newest response, or zero if there is no such batch.
func (c *fetchCache) sampleRecentBatch(topicID [16]byte) batchSample {
	c.mu.Lock()
	defer c.mu.Unlock()

	r := c.newest[topicID]
	if r == nil || len(r.batches) == 0 {
		return batchSample{}
	}

	b := &r.batches[0]
	return batchSample{bytes: int64(len(b.encoded)), offsets: b.last - b.first + 1}
}

func (c *fetchCache) add(p partitionKey, r *fetchResult) {
	c.mu.Lock()
	defer c.mu.Unlock()

	// A Fetch that was in flight during a trim can still have the deleted records.
	if !r.sentAt.After(c.clearedAt) || r.memory() > c.maxBytes/2 {
		return
	}

	if c.byPartition == nil {
		c.byPartition = map[partitionKey][]*list.Element{}
		c.newest = map[[16]byte]*fetchResult{}
	}
	c.byPartition[p] = append(c.byPartition[p], c.byUse.PushBack(&cachedFetch{r, p}))
	c.bytes += r.memory()
	if r.next > r.from {
		c.newest[p.topicID] = r
	}

	if len(c.byPartition[p]) > maxCachedFetchesPerPartition {
		c.remove(c.byPartition[p][0])
	}
	c.shrinkToLimit()
}

// shrinkToLimit deletes the least recently used responses while the cache is too large. The caller must hold c.mu.
func (c *fetchCache) shrinkToLimit() {
	for c.bytes+c.conversions.bytes > c.maxBytes {
		c.remove(c.byUse.Front())
	}
}

// remove deletes one response and its conversions. The caller must hold c.mu.
func (c *fetchCache) remove(e *list.Element) {
	f := fetchIn(e)
	c.byUse.Remove(e)
	c.bytes -= f.memory()
	c.conversions.removeAllOf(f.fetchResult)
	if c.newest[f.partition.topicID] == f.fetchResult {
		delete(c.newest, f.partition.topicID)
	}

	c.byPartition[f.partition] = slices.DeleteFunc(c.byPartition[f.partition], func(other *list.Element) bool {
		return other == e
	})
	if len(c.byPartition[f.partition]) == 0 {
		delete(c.byPartition, f.partition)
	}
}

// clear deletes all responses, and keeps out those of the requests that are in flight.
func (c *fetchCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byUse.Init()
	c.conversions = convertedBatches{}
	c.byPartition, c.newest, c.bytes, c.clearedAt = nil, nil, 0, time.Now()
}

func (c *fetchCache) deleteExpired(context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for e := c.byUse.Front(); e != nil; {
		next := e.Next()
		if ageOf(fetchIn(e).sentAt) >= fetchCacheTTL {
			c.remove(e)
		}
		e = next
	}
}
