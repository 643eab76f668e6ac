package relay

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/advice"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

// errBatchLimitLowered makes a partition read again from its position, and build smaller batches.
var errBatchLimitLowered = errors.New("the batch must be split")

// handleRefusal decides how to go on after the target has refused a batch.
func (p *partition) handleRefusal(ctx context.Context, err error, refused *pendingBatch) error {
	s := p.session
	e, ok := errors.AsType[*producer.Error](err)

	switch {
	case ok && isAny(err, stateMismatchCodes...):
		return restartf("%s has refused a batch of %s with %s", s.To, p.topicPartition, string(e.Code))

	case !ok || !mayBeCausedByRecords(e):
		return fmt.Errorf("%s: cannot append the records from offset %d on: %w",
			p.topicPartition, refused.firstOffset, err)

	case refused.records.Len() > 1:
		// Halving finds a size that a proxy accepts, or delivers the records before a bad one until it is alone. If an
		// earlier attempt was stored, the smaller batch is a duplicate or conflicts with its sequence numbers, and the
		// next session finds its bookmark.
		p.batchLimit = refused.bytes / 2
		return errBatchLimitLowered
	}
	return p.explainRefusedRecord(ctx, e, refused)
}

// mayBeCausedByRecords reports whether the target may accept other records than the refused ones. For example, a
// compacted Kafka topic refuses a whole batch if one record has no key.
func mayBeCausedByRecords(e *producer.Error) bool {
	return e.Status == http.StatusRequestEntityTooLarge ||
		isAny(e, producer.CodeInvalidArgument, producer.CodeMalformedRequest)
}

// explainRefusedRecord logs the ways to go on after the target has refused a batch of one record, with one command in
// each line, and returns the error that stops the relay.
func (p *partition) explainRefusedRecord(ctx context.Context, e *producer.Error, refused *pendingBatch) error {
	s, offset := p.session, refused.firstOffset
	problem, steps := "is refused by", []string{"fix that cause if you can"}
	if e.Status == http.StatusRequestEntityTooLarge {
		problem, steps = "is too large for", p.adviseLimits(ctx, e, int64(refused.bytes)+framingBytes)
	}
	if ctx.Err() != nil {
		return ctx.Err() // the session has ended for another reason, and the limits may be unknown
	}

	steps = append(steps, p.adviseSkipping(offset)...)

	s.logf("%s: the record at offset %d, of about %d bytes, %s %s: %v",
		p.topicPartition, offset, refused.bytes, problem, s.To, e)
	for _, step := range steps {
		s.logf("%s: %s", p.topicPartition, step)
	}
	return fmt.Errorf("stopped at offset %d of %s, whose earlier records are relayed; "+
		"follow the advice above, and start the relay again", offset, p.topicPartition)
}

// adviseSkipping says how to skip a record. Erasure is the only way, because a partition with a usable bookmark ignores
// the consumer. So there is none for a source that cannot erase.
func (p *partition) adviseSkipping(offset int64) (steps []string) {
	s := p.session
	if !slices.Contains(s.sourceLimits.Capabilities, "erase") {
		return nil
	}

	save := fmt.Sprintf("--partition %d --from %d --limit 1 --output json --url %s", p.number, offset, s.From)
	erase := fmt.Sprintf("--partition %d --offset %d --url %s", p.number, offset, s.From)
	return []string{
		"only if the record itself is at fault and must be skipped, save the output of: " +
			advice.Command("consume", save, p.topic),
		"and then erase it permanently from the source: " + advice.Command("topic erase", erase, p.topic),
	}
}

// adviseLimits says how to raise each limit that is below size. It leaves out the others, which it would lower.
func (p *partition) adviseLimits(ctx context.Context, e *producer.Error, size int64) (steps []string) {
	s := p.session
	if !e.FromServer {
		steps = append(steps, fmt.Sprintf("let the proxy before the target accept bodies of at least %d bytes", size))
	}

	// The limits may have changed since the session began. If one is unavailable, it counts as too low.
	if limits, err := s.Target.Limits(ctx); err != nil || limits.MaxBodyBytes < size {
		steps = append(steps, fmt.Sprintf("start the target with --max-body-bytes %d or more", size))
	}
	if to, err := s.Target.Topic(ctx, p.topic); err != nil || to.MaxBatchBytes < size {
		// Make room for all that the source accepts, or the next large record would stop the relay again.
		limit := min(max(size, s.neededBatchBytes(p.from)), store.MaxPayloadBytes)
		steps = append(steps, "raise the target's maxBatchBytes: "+s.raiseLimitCommand(p.topic, limit))
	}

	if len(steps) == 0 {
		// A gateway that may not read the topic's configuration does not know the brokers' limit.
		return []string{fmt.Sprintf("raise that limit to at least %d bytes", size)}
	}
	return steps
}

// stateMismatchCodes are the refusals that show that the target's state is not what the session believes, as after a
// rollback, a deletion, or another relay's claim.
var stateMismatchCodes = []producer.Code{
	producer.CodeProducerFenced,
	producer.CodeUnknownProducerID,
	producer.CodeOutOfOrderSequence,
	producer.CodeSequenceOverlap,
	producer.CodeSequenceReused,
	producer.CodeUnknownTopic,
	producer.CodeUnknownPartition,
}
