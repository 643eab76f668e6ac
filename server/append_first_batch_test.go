package server_test

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// The producer has stored sequence 0 in partition 0, and goes on with sequence 1 in partition 1.
func TestRefusalSaysThatEachPartitionStartsAtZero(t *testing.T) {
	t.Parallel()
	const hint = "each partition starts at 0"

	for name, newProducer := range map[string][2]string{"id": {"POST", "/producers"}, "name": {"PUT", "/producers/importer"}} {
		t.Run(name, func(t *testing.T) {
			e := newBoltEnv(t)
			e.doJSON("PUT", "/topics/t", `{"partitions":2}`).wantStatus(201)
			e.do(newProducer[0], newProducer[1], "").wantBodyContains(`"pid":0,`)
			e.doJSON("POST", "/topics/t/partitions/0/batches", producerBatch(0, 0, 0)).wantStatus(200)

			for path, body := range map[string]string{
				"/topics/t/partitions/1/batches": producerBatch(0, 0, 1),
				"/appends":                       appendsBody(appendsItem("t", 1, 0, 1)),
				"/transactions":                  `{"pid":0,"epoch":0,"appends":[{"topic":"t","partition":1,"baseSeq":1,"records":[{"value":1}]}]}`,
			} {
				e.doJSON("POST", path, body).wantStatus(409).wantBodyContains(hint)
			}

			gap := e.doJSON("POST", "/topics/t/partitions/0/batches", producerBatch(0, 0, 2)).wantStatus(409)
			if detail := decodeBody[openapi.Problem](gap).Detail; strings.Contains(detail, hint) {
				t.Errorf("a gap after a stored batch gets %q, want no advice about other partitions", detail)
			}
		})
	}
}
