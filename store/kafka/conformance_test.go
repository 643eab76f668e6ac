package kafka_test

import (
	"context"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/storetest"
)

func TestConformance(t *testing.T) {
	brokers(t)
	storetest.Run(t, storetest.Factory{
		Open: func(t testing.TB, _ *storetest.Clock) store.Engine {
			t.Helper()
			s := open(t)
			s.SkipDelays()
			ctx := context.WithoutCancel(t.Context())
			topics, err := s.Topics(ctx, "", store.MaxReadRecords)
			if err != nil {
				t.Fatal(err)
			}

			for _, topic := range topics {
				if err := s.DeleteTopic(ctx, topic.Name); err != nil {
					t.Fatal(err)
				}
			}
			return s
		},
		Traits: storetest.Traits{RealTime: true, SealedIDs: true, Ranges: true, Gaps: true},
		Differences: map[string]string{
			"Topics/create":                "the settings of producers are those of the cluster",
			"Topics/update":                "Kafka does not count changes, so versions are digests",
			"Topics/grow":                  "Kafka does not count changes, so versions are digests",
			"Growth/no-multiple":           "a gateway accepts any number, because Kafka's own tools do",
			"Growth/no-next":               "a gateway accepts any number, because Kafka's own tools do",
			"Growth/server-routing":        "a refusal could not prove that no copy of the append will be stored",
			"AppendRule/in-order":          "Kafka does not tell which batches it remembers",
			"AppendRule/epochs":            "Kafka does not tell which batches it remembers",
			"Duplicates/window":            "Kafka does not tell which batches it remembers",
			"AppendRule/overlap":           "a part of stored batches is a duplicate",
			"Duplicates/forgotten":         "old batches are compared, and a part of stored batches is a duplicate",
			"AppendRule/limits-of-numbers": "epochs end at 32767",
			"Duplicates/after-trim":        "a payload is compared as long as the original can be read",
			"Limits/batch-bytes":           "maxBatchBytes includes the framing",
			"Limits/idempotence-required":  "Kafka has no such setting",
			"Limits/order-of-checks":       "Kafka has no such setting",
			"Producers/summary":            "the settings of producers are those of the cluster",
			"Producers/newest":             "Kafka does not tell the offset of a producer's newest batch",
			"Producers/unknown":            "an id that was never issued looks like one that has stored nothing",
			"Producers/ids":                "ids grow for each broker, and not over all of them",
			"Owners/order-of-checks":       "maxBatchBytes includes the framing",
			"Owners/never-issued":          "ids are not issued one after the other",
			"Fence/retry":                  "only a write shows whether it is a retry, and the fence comes first",
			"Units/whole":                  "a transaction takes a key",
			"Units/torn":                   "a transaction takes a key",
			"Units/seen-at-once":           "a transaction takes a key",
			"Positions/with-appends":       "a transaction takes a key",
			"Positions/repeat":             "a transaction takes a key",
			"Positions/refused":            "a transaction has one consumer",
			"Positions/limit":              "a transaction has one consumer, and Kafka has no limit",
			"Positions/greedy":             "Kafka has no limit",
			"Segments/by-size":             "segmentBytes begins at 1 MiB",
			"Snapshots/verify":             "segmentBytes begins at 1 MiB",
			"Headers/all":                  "Kafka does not tell the bytes and segments of a partition",
		},
	})
}
