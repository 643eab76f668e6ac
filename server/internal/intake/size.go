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
	// recordOverheadBytes estimates the bookkeeping memory, in this package and the storage engine, for a
	// record with its own idempotency key. It excludes the payload and the key itself.
	recordOverheadBytes = 96
	// maxCopiedHeaderBytes limits the total bytes copied from a webhook's HTTP headers into its records. The
	// topic's size limit does not count those bytes (see [Rules.CountOnlyBody]), so a small request with many
	// events could otherwise expand to gigabytes.
	maxCopiedHeaderBytes = 4 << 20
)

// checkBatchSize rejects a request that exceeds the topic's batch size limit, before time is spent on
// extracting its idempotency keys. It checks only requests with per-record or multi-part keys, which are slow
// to extract. [Rules.CountOnlyBody] disables the check.
func (c *requestConverter) checkBatchSize() error {
	if c.CountOnlyBody || !c.keyPerRecord && len(c.IdempotencyKeyFrom) < 2 {
		return nil
	}
	payloadBytes := totalLength(c.values) + c.keyAndHeaderBytes()
	if err := store.CheckSize(c.req.Topic.Config, &batch.Batch{PayloadBytes: payloadBytes}); err != nil {
		return err
	}
	return nil
}

// limitRecordHeaderBytes limits the bytes that are copied from a webhook's HTTP headers into its records. Above
// [maxCopiedHeaderBytes], only the first record gets the headers.
//
// A record key that comes from a header is never dropped, because searching and erasing by key depend on it. If
// its copies alone are too large, the request is rejected.
func (c *requestConverter) limitRecordHeaderBytes() error {
	if !c.CountOnlyBody {
		return nil
	}

	records := len(c.values)
	keyBytes := 0
	if from := c.RecordKeyFrom; from != nil && from.Kind == place.Header {
		key, _ := from.RecordKey(c.req.Header, nil)
		keyBytes = len(key) * records
	}
	if limit := max(maxCopiedHeaderBytes, c.req.Topic.Config.MaxBatchBytes); int64(keyBytes) > limit {
		return &store.Error{
			Code:   store.CodeTooLarge,
			Limit:  limit,
			Actual: int64(keyBytes),
			Detail: fmt.Sprintf("the record key in %s takes %d bytes when each of the %d events gets it, "+
				"and the limit is %d; to allow more, raise the topic's maxBatchBytes",
				c.RecordKeyFrom, keyBytes, records, limit),
		}
	}

	// Each encoded header takes at least two more bytes, for the lengths of its name and value.
	if keyBytes+(headerBytes(c.headers...)+2*len(c.headers))*records > maxCopiedHeaderBytes {
		c.recordsWithHeaders = 1
	}
	return nil
}

// estimateMemory returns the payload size of the records, and an estimate of the additional bytes of memory
// that they need until they are stored.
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

// keyAndHeaderBytes returns the total size of the keys and headers of all records. Record keys that have not
// been extracted yet count as zero.
func (c *requestConverter) keyAndHeaderBytes() int {
	return len(c.RecordKey)*len(c.values) + totalLength(c.recordKeys) + headerBytes(c.headers...)*c.recordsWithHeaders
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
