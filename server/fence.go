package server

import (
	"net/http"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// headerProducerFence holds a [store.Fence] as PID/EPOCH. The OpenAPI document mentions it only in prose, because a
// new parameter would change the method signatures of regenerated SDKs.
const headerProducerFence = "Producer-Fence"

// detailFenceNotChecked is the error of the append routes that would store a replaced producer's records.
const detailFenceNotChecked = "is not checked on this route; " +
	"send the records to /topics/{topic}/partitions/{partition}/batches or to /transactions"

// acceptFence sets u.Fence from the request's header, if it has one. It repeats the header in the response, so that the
// client notices a proxy that drops it.
func acceptFence(x *request.Exchange, r *http.Request, u *store.Unit) error {
	values := r.Header[headerProducerFence]
	if len(values) == 0 {
		return nil
	}
	if err := request.RefuseSubject(x.Caller); err != nil {
		return err
	}
	if len(values) > 1 {
		return problem.Malformed(headerProducerFence, "is given more than once")
	}

	fence, ok := codec.ParseFence(values[0])
	if !ok {
		return problem.Malformed(headerProducerFence,
			"must be the pid and epoch that PUT /producers/NAME returned, as in 17/0")
	}

	u.Fence = &fence
	x.Header().Set(headerProducerFence, values[0])
	return nil
}
