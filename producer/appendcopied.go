package producer

import (
	"context"
	"net/http"
	"net/url"

	"github.com/oncelog/oncelog/openapi"
)

// AppendCopied is [Client.AppendKeyed] for a batch of one record that is copied from another topic. The topic's
// maxBatchBytes applies to the record's value alone, as it did if a source stored the record. Servers before release 0.5
// refuse the request as malformed.
func (c *Client) AppendCopied(ctx context.Context, topic string, partition int, key string, data []byte) (openapi.AppendResponse, error) {
	return c.appendBatch(ctx, topic, partition, call{header: http.Header{headerKey: {key}}, query: url.Values{"copied": {"true"}}}, nil, data)
}
