package intake

import (
	"fmt"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

const (
	// headerOverheadBytes is about how many bytes a header takes in a batch besides its name and value.
	headerOverheadBytes = 3
	// recordOverheadBytes is about how many bytes a record with an idempotency key of its own takes besides its payload and the
	// text of that key, here and in an engine.
	recordOverheadBytes = 96
	// maxRepeated limits the bytes that are copied from the headers of a request into all its records together, if
	// [Rules.CountOnlyBody] keeps them out of the topic's limit. Otherwise a small request with many events could take
	// gigabytes.
	maxRepeated = 4 << 20
)

// checkSize fails if the topic would not take all records as one batch. The engine's own check comes only after all the
// work, and sees the records of one partition at a time. It is enough for a request with one key of one part.
func (c *requestConverter) checkSize() error {
	if c.CountOnlyBody || !c.keyPerRecord && len(c.IdempotencyKeyFrom) < 2 {
		return nil
	}
	if err := store.CheckSize(c.req.Topic.Config, &batch.Batch{PayloadBytes: totalLength(c.values) + c.keyAndHeaderBytes()}); err != nil {
		return err
	}
	return nil
}

// limitCopiedHeaderBytes applies [mostRepeated]. Beyond it, only the first record gets the kept headers. A record key from a header
// cannot be left out like that, because a search or an erasure by key would miss the records; the request is refused.
func (c *requestConverter) limitCopiedHeaderBytes() error {
	if !c.CountOnlyBody {
		return nil
	}
	records, keyBytes := len(c.values), 0
	if from := c.RecordKeyFrom; from != nil && from.Kind == place.Header {
		key, _ := from.RecordKey(c.req.Header, nil)
		keyBytes = len(key) * records
	}
	if limit := max(maxRepeated, c.req.Topic.Config.MaxBatchBytes); int64(keyBytes) > limit {
		return &store.Error{
			Code: store.CodeTooLarge, Limit: limit, Actual: int64(keyBytes),
			Detail: fmt.Sprintf("the record key in %s takes %d bytes when each of the %d events gets it, and the limit is %d; "+
				"to allow more, raise the topic's maxBatchBytes", c.RecordKeyFrom, keyBytes, records, limit),
		}
	}
	if keyBytes+(headerBytes(c.headers...)+2*len(c.headers))*records > maxRepeated { // a header has two lengths
		c.recordsWithHeaders = 1
	}
	return nil
}

// estimateMemory returns the payload of the records, and about how many more bytes they take until they are stored.
func (c *requestConverter) estimateMemory() (payload, overhead int) {
	overhead = headerOverheadBytes * len(c.headers) * c.recordsWithHeaders
	for _, id := range c.idempotencyKeys {
		overhead += recordOverheadBytes + len(id)
	}
	if c.Marker != nil {
		overhead += (headerBytes(c.Marker("")) + headerOverheadBytes) * len(c.values)
	}
	if c.CountOnlyBody {
		return len(c.req.Body), overhead + c.keyAndHeaderBytes()
	}
	return totalLength(c.values) + c.keyAndHeaderBytes(), overhead
}

// keyAndHeaderBytes returns the length of the record keys and kept headers of all records, as far as they are known yet.
func (c *requestConverter) keyAndHeaderBytes() int {
	return len(c.RecordKey)*len(c.values) + totalLength(c.routingKeys) + headerBytes(c.headers...)*c.recordsWithHeaders
}

func headerBytes(headers ...batch.Header) int {
	return (&batch.Record{Headers: headers}).PayloadBytes()
}

func totalLength(texts [][]byte) (n int) {
	for _, text := range texts {
		n += len(text)
	}
	return n
}
