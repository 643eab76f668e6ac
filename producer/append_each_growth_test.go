package producer_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/stack"
	"github.com/oncelog/oncelog/store/storetest"
)

// If the topic grows before the second commit, the request has stored the values of one partition.
func TestAppendEachIsRepeatedIfAGrowthOvertakesIt(t *testing.T) {
	for _, commit := range []int64{1, 2} {
		inWorld(t, func(t *testing.T, w *world) {
			s := must[*server.Server](t)(server.New(server.Options{}))
			s.Serve(stack.New(&storetest.Growing{Engine: w.store, BeforeCommit: commit}, stack.Options{}))
			w.serve(s)
			request := producer.EachRequest{IdempotencyKeyFrom: "each:/id", RecordKeyFrom: "body:/id"}
			for id := range 30 {
				request.Values = append(request.Values, fmt.Appendf(nil, `{"id":%d}`, id))
			}

			must[openapi.AppendRecordResponse](t)(mustClient(t, w).AppendEach(t.Context(), "t", request))

			stored := slices.Concat(w.log(0), w.log(1), w.log(2), w.log(3), w.log(4), w.log(5))
			if len(stored) != len(request.Values) {
				t.Errorf("a growth before commit %d leaves %d records, want %d", commit, len(stored), len(request.Values))
			}
		})
	}
}
