package kafka

import (
	"time"

	"github.com/oncelog/oncelog/store"
)

// CheckKeysOutlast fails if the brokers forget an idempotency key while its sender still retries, unless
// [Options.AllowShortKeyExpiry] is set. It implements [store.Cluster].
func (s *Store) CheckKeysOutlast(sender string, retryPeriod time.Duration) error {
	// The topics' settings show the expiry as it was at startup, so a higher one counts only after a restart.
	expiry := s.expiry.current()
	remembered := min(expiry.duration.Milliseconds(), s.defaults.IdempotencyMs)
	if remembered >= retryPeriod.Milliseconds() || s.allowShortKeyExpiry {
		return nil
	}

	advice := "raise it"
	if expiry.isAssumed {
		advice = "that value is assumed, so grant the gateways DescribeConfigs on the cluster, raise it if necessary,"
	}
	return store.Errorf(store.CodeInvalidArgument,
		"%s retries for %d ms, but the Kafka brokers' %s is %d, so a late retry would be stored again; "+
			"%s and restart the gateways, or accept that risk by starting them with --kafka-allow-short-key-expiry",
		sender, retryPeriod.Milliseconds(), producerIDExpiration, remembered, advice)
}
