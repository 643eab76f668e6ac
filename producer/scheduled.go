package producer

import (
	"context"
	"net/http"

	"github.com/oncelog/oncelog/openapi"
)

// SetScheduled marks a consumer as one whose workers run only now and then, or removes the mark. Records that wait for a
// scheduled consumer are no finding on the status page. A server before release 0.8 answers CodeMethodNotAllowed.
func (c *Client) SetScheduled(ctx context.Context, topic, consumer string, scheduled bool) (openapi.Consumer, error) {
	p := path("topics", topic, "consumers", consumer)
	return send[openapi.Consumer](ctx, c, http.MethodPatch, p, openapi.UpdateConsumerRequest{Scheduled: scheduled})
}
