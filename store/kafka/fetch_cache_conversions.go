package kafka

import (
	"container/list"
	"slices"

	"github.com/oncelog/oncelog/store"
)

// A Kafka batch can hold many pages, and each would decompress and convert all of it again. The [fetchCache] therefore
// keeps the conversions of such batches. A conversion can be found only through its Fetch response, and is deleted with
// it. So the response alone decides which offsets a read may get, and for how long. That matters because a batch can
// begin with records that have been trimmed.

// maxConversionBytes is how much of the cache the conversions may take. They can be twenty times as large as their
// batches, and would otherwise displace the responses, which cost more to get again.
func (c *fetchCache) maxConversionBytes() int64 { return c.maxBytes / 4 }

// findConversion returns the conversion of the response's batch that ends at lastOffset, or nil. The caller must not
// modify it.
func (c *fetchCache) findConversion(r *fetchResult, lastOffset int64) *store.StoredBatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conversions.find(r, lastOffset)
}

// addConversion keeps the conversion of a whole batch of r. It does nothing unless r is in the cache.
func (c *fetchCache) addConversion(p partitionKey, r *fetchResult, converted store.StoredBatch) {
	c.mu.Lock()
	defer c.mu.Unlock()

	b := &convertedBatch{StoredBatch: converted, response: r}
	isCached := slices.ContainsFunc(c.byPartition[p], func(e *list.Element) bool { return fetchIn(e).fetchResult == r })
	if !isCached || b.memory() > c.maxConversionBytes() || c.conversions.find(r, b.LastOffset) != nil {
		return
	}

	c.conversions.add(b, c.maxConversionBytes())
	c.shrinkToLimit()
}

// A convertedBatch is a batch of a Fetch response in oncelog's format.
type convertedBatch struct {
	store.StoredBatch
	response *fetchResult
}

func convertedBatchIn(e *list.Element) *convertedBatch {
	return e.Value.(*convertedBatch) //nolint:errcheck // only this type is ever stored
}

// memory estimates the bytes that a conversion takes in the cache.
func (b *convertedBatch) memory() int64 {
	const overhead = 512
	return overhead + int64(cap(b.Bytes))
}

// convertedBatches holds the conversions of a [fetchCache], whose mutex guards it.
type convertedBatches struct {
	bytes      int64
	byUse      list.List                                // of *convertedBatch, least recently used first
	byResponse map[*fetchResult]map[int64]*list.Element // and then by the batch's last offset
}

func (c *convertedBatches) find(r *fetchResult, lastOffset int64) *store.StoredBatch {
	e := c.byResponse[r][lastOffset]
	if e == nil {
		return nil
	}

	c.byUse.MoveToBack(e)
	return &convertedBatchIn(e).StoredBatch
}

// add keeps b, and deletes the least recently used conversions until the rest fit into maxBytes.
func (c *convertedBatches) add(b *convertedBatch, maxBytes int64) {
	if c.byResponse == nil {
		c.byResponse = map[*fetchResult]map[int64]*list.Element{}
	}
	if c.byResponse[b.response] == nil {
		c.byResponse[b.response] = map[int64]*list.Element{}
	}
	c.byResponse[b.response][b.LastOffset] = c.byUse.PushBack(b)
	c.bytes += b.memory()

	for c.bytes > maxBytes {
		c.remove(c.byUse.Front())
	}
}

func (c *convertedBatches) removeAllOf(r *fetchResult) {
	for _, e := range c.byResponse[r] {
		c.remove(e)
	}
}

func (c *convertedBatches) remove(e *list.Element) {
	b := convertedBatchIn(e)
	c.byUse.Remove(e)
	c.bytes -= b.memory()

	delete(c.byResponse[b.response], b.LastOffset)
	if len(c.byResponse[b.response]) == 0 {
		delete(c.byResponse, b.response)
	}
}
