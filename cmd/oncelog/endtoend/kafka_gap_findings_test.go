package endtoend

import (
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// Kafka knows neither of these producers, but only one of them has lost records.
func TestKafkaIdleProducerRaisesNoFinding(t *testing.T) {
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 1, "idle", "lossy")

	g.newManualProducer("lossy", 0).wantRefused(producer.CodeOutOfOrderSequence, 0, 100_000, `1`)

	k.shortenProducerExpiry(3 * time.Second)
	idle := g.newManualProducer("idle", 0)
	idle.mustSend(0, 0, slices.Repeat([]string{`1`}, 6000)...) // too many for a gap that requests in flight explain
	k.awaitProducersExpired("idle")
	idle.wantRefused(producer.CodeOutOfOrderSequence, 0, 6000, `2`)

	time.Sleep(2 * time.Second) // the findings are updated once a second
	list, err := g.client.Findings(t.Context())
	must(t, err)
	gaps := slices.DeleteFunc(list.Findings, func(f openapi.Finding) bool { return f.PID == nil })
	if len(gaps) != 1 || gaps[0].Topic != "lossy" {
		t.Errorf("the findings about producers are %+v, want only the gap in the topic lossy", gaps)
	}
}
