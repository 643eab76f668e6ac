package server

import (
	"net/http"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// writeAck sends the 200 response to an append, with body as its already encoded JSON. It sets the
// Idempotent-Replayed header if the append was a duplicate.
func writeAck(x *request.Exchange, a *store.Ack, body []byte) error {
	h := x.Header()
	h["Content-Type"] = request.TypeJSON
	if a.Duplicate {
		h["Idempotent-Replayed"] = valueTrue
	}

	x.WriteHeader(http.StatusOK)
	_, err := x.Write(body)
	return request.Gone(err)
}

// toAppendResponse converts the engine's acknowledgement of an append to its API type, for embedding in larger
// responses. The result must match the JSON that [codec.AppendAck] writes.
func toAppendResponse(p store.Partition, a *store.Ack) openapi.AppendResponse {
	if a.Partition != nil {
		p.Number = *a.Partition
	}
	return openapi.AppendResponse{
		Topic:        p.Topic,
		Partition:    p.Number,
		BaseOffset:   codec.OffsetOrNil(a.BaseOffset),
		LastOffset:   codec.OffsetOrNil(a.LastOffset),
		NextSeq:      codec.OffsetOrNil(a.NextSeq),
		Duplicate:    a.Duplicate,
		AppendedAt:   codec.TimeOrNil(a.AppendedAt),
		KeyExpiresAt: codec.TimeOrNil(a.KeyExpiresAt),
		Uncompared:   int64(a.Uncompared),
	}
}
