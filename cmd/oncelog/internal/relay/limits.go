package relay

import (
	"fmt"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/advice"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

// This file compares the size limits of the two servers.

const (
	// framingBytes covers what a batch of one record needs beyond transfer.EncodedBytes: the batch's header, and the
	// record headers in which a gateway stores the timestamp and the content type.
	framingBytes = 1 << 10
	// kafkaMarginBytes is how much higher a limit must be on Kafka than on the source. Kafka's limit includes the
	// framing, and the key and headers that the source has added to a webhook whose body just fits.
	kafkaMarginBytes = 64 << 10
)

// neededBatchBytes returns the maxBatchBytes with which the target accepts the records that from accepts.
func (r *relay) neededBatchBytes(from *openapi.Topic) int64 {
	if !r.targetLimits.IsGateway {
		return from.MaxBatchBytes
	}
	return min(from.MaxBatchBytes+kafkaMarginBytes, store.MaxPayloadBytes)
}

// warnOfLowerLimits warns if the source accepts records that the target would refuse, before one stops the relay.
func (r *relay) warnOfLowerLimits(from, to *openapi.Topic) {
	const risk = "topic %s accepts larger records in %s than in %s, and such a record would stop the relay; "

	if needed := r.neededBatchBytes(from); to.MaxBatchBytes < needed {
		r.warnOnce(fmt.Sprint("maxBatchBytes ", needed), from.Name, risk+"to raise the target's maxBatchBytes, run: %s",
			from.Name, r.From, r.To, r.raiseLimitCommand(from.Name, needed))
	}
	if largest := min(from.MaxBatchBytes, r.sourceLimits.MaxBodyBytes); r.targetLimits.MaxBodyBytes < largest {
		r.warnOnce(fmt.Sprint("maxBodyBytes ", largest), from.Name, risk+"start the target with --max-body-bytes %d",
			from.Name, r.From, r.To, largest)
	}
}

func (r *relay) raiseLimitCommand(topic string, bytes int64) string {
	return advice.Command("topic update", fmt.Sprintf("--max-batch-bytes %d --url %s", bytes, r.To), topic)
}
