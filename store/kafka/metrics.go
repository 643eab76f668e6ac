package kafka

import "github.com/oncelog/oncelog/store"

// Measures returns the engine's own metrics; see [store.Engine].
func (s *Store) Measures() []store.Measure {
	keys, limit := s.EstimateKeys()
	return []store.Measure{
		{
			Name:  "kafka_keys",
			Help:  "Estimate of the idempotency keys and producer ids in the brokers' memory, from all gateways.",
			Value: keys,
		},
		{
			Name:  "kafka_keys_max",
			Help:  "Limit on oncelog_kafka_keys, from --kafka-max-keys; 0 means no limit.",
			Value: limit,
		},
		{
			Name:    "kafka_throttled_seconds_total",
			Help:    "Time for which the brokers' quotas have held back this gateway's requests, summed over its connections.",
			Value:   s.clients.throttledNanos.Load(),
			Counter: true,
			Nanos:   true,
		},
	}
}
