package relay

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// This file manages the relay's producer name on the target.

// claimName fences all earlier holders of the name, including this relay's previous session. None of their appends can
// be stored afterwards, so the bookmarks that are read next are final.
func (r *relay) claimName(ctx context.Context) error {
	claim, err := r.sendClaim(ctx)
	if errors.Is(err, producer.CodeInvalidArgument) {
		claim, err = r.claimForgottenName(ctx, err)
	}
	if err != nil {
		return fmt.Errorf("cannot claim the name %s: %w", r.Name, err)
	}
	if claim.Epoch == nil {
		return fmt.Errorf("%s has not given the name %s an epoch", r.To, r.Name)
	}

	r.claim = &claim
	return nil
}

func (r *relay) sendClaim(ctx context.Context) (claim openapi.Producer, err error) {
	err = r.target.retry(ctx, func() (err error) {
		claim, err = r.Target.ClaimProducer(ctx, r.Name)
		return err
	})
	return claim, err
}

// claimForgottenName handles the refusal with which a gateway reports that Kafka has forgotten the name. With
// --from-consumer, the relay knows where to go on, so it deletes the name and claims a new one.
func (r *relay) claimForgottenName(ctx context.Context, refusal error) (claim openapi.Producer, err error) {
	if now, err := r.describeName(ctx); err != nil || now != nil {
		return claim, refusal // it has another cause
	}
	if !r.FromConsumer {
		return claim, fmt.Errorf("%w; for a relay, add --from-consumer instead, which goes on at the position of "+
			"the consumer %s", refusal, ConsumerName(r.Name))
	}

	err = r.target.retry(ctx, func() error { return r.Target.DeleteProducer(ctx, r.Name) })
	if err != nil && !errors.Is(err, producer.CodeUnknownProducerID) {
		return claim, err
	}
	return r.sendClaim(ctx)
}

// describeName returns the name's state on the target, or nil if the target does not know the name.
func (r *relay) describeName(ctx context.Context) (*openapi.Producer, error) {
	var now openapi.Producer
	err := r.target.retry(ctx, func() (err error) {
		now, err = r.Target.Producer(ctx, r.Name)
		return err
	})
	if errors.Is(err, producer.CodeUnknownProducerID) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &now, nil
}

// isSuperseded reports whether the name, as describeName has returned it, has a newer epoch or another ID than in this
// relay's claim. The cause is either another claim, or a restore of the target, which raises all epochs.
//
// A refused append cannot tell that, because a target that was rolled back to an older epoch refuses it in the same way.
func (r *relay) isSuperseded(now *openapi.Producer) bool {
	return now != nil && (now.PID != r.claim.PID || now.Epoch != nil && *now.Epoch > *r.claim.Epoch)
}

// checkMayReclaim fails if another program has taken the name since this relay's claim, because two relays that each
// took the name back would fence each other forever. It also reports whether the target has been restored since.
func (r *relay) checkMayReclaim(ctx context.Context) (restored bool, err error) {
	now, err := r.describeName(ctx)
	if err != nil {
		return false, err
	}

	// The topics are read after the name, so that they show any restore that has changed it.
	replaced := false
	for i := range r.claimedTopics {
		before := &r.claimedTopics[i]
		topic, err := r.loadTargetTopic(ctx, before.Name)
		if err != nil && !errors.Is(err, producer.CodeUnknownTopic) {
			return false, err
		}
		restored = restored || topic.RestoredAt != "" && topic.RestoredAt != before.RestoredAt
		replaced = replaced || topic.ID != before.ID // as after the restore of a backup that is older than the topic
	}

	if restored {
		r.logf("%s has been restored from a backup; checking which records it lacks", r.To)
	} else if r.isSuperseded(now) && !replaced {
		return false, fmt.Errorf("fenced: another relay or producer has claimed the name %s in %s; "+
			"run only one relay with each name, and give each source its own", r.Name, r.To)
	}
	return restored, nil
}

// checkName ends the session if the relay was fenced, or if the target has lost batches that it had acknowledged. An
// append would show both, but an idle partition would lack its records until the next one.
func (s *session) checkName(ctx context.Context) error {
	// These are read before the request, so that an append in between does not look like a loss.
	acknowledged := make([]int64, len(s.partitions))
	for i, p := range s.partitions {
		acknowledged[i] = p.snapshot().nextSeq
	}

	now, err := s.describeName(ctx)
	if err != nil {
		return err
	}
	if now == nil {
		return restartf("%s no longer knows the name %s", s.To, s.Name)
	}
	if s.isSuperseded(now) {
		return restartf("the name %s has a new epoch in %s", s.Name, s.To)
	}

	stored := nextSequences(now)
	for i, p := range s.partitions {
		if stored[p.topicPartition] < acknowledged[i] {
			return restartf("%s has lost records of %s", s.To, p.topicPartition)
		}
	}
	return nil
}

// nextSequences returns a named producer's next sequence number in each partition that it has written to.
func nextSequences(p *openapi.Producer) map[topicPartition]int64 {
	next := map[topicPartition]int64{}
	for i := range p.Partitions {
		if state := &p.Partitions[i]; state.NextSeq != nil {
			next[topicPartition{state.Topic, state.Partition}] = *state.NextSeq
		}
	}
	return next
}

// A storedBookmark is a bookmark with the sequence number that follows its batch.
type storedBookmark struct {
	bookmark
	nextSeq int64
}

// loadBookmarks returns the name's bookmarks in the given source topics. It fails if one belongs to another source, or
// to a program that is not a relay.
func (r *relay) loadBookmarks(ctx context.Context, topics []openapi.Topic) (map[topicPartition]storedBookmark, error) {
	var list openapi.BookmarkList
	err := r.target.retry(ctx, func() (err error) {
		list, err = r.Target.Bookmarks(ctx, r.Name)
		return err
	})
	if err != nil && !errors.Is(err, producer.CodeUnknownProducerID) {
		return nil, fmt.Errorf("cannot read the bookmarks of the name %s: %w", r.Name, err)
	}

	topicIDs := map[string]string{}
	for i := range topics {
		topicIDs[topics[i].Name] = topics[i].ID
	}

	found := map[topicPartition]storedBookmark{}
	for _, item := range list.Items {
		id, relayed := topicIDs[item.Topic]
		if !relayed {
			continue
		}

		mark, ok := parseBookmark(item.Bookmark)
		if !ok {
			return nil, fmt.Errorf("in %s, a program that is not a relay has used the name %s for topic %s; "+
				"choose another --name", r.To, r.Name, item.Topic)
		}
		if mark.topicID != id {
			return nil, fmt.Errorf("in %s, the name %s belongs to another source: it has relayed topic %s from "+
				"another server, or before the topic was deleted and created again; "+
				"give this topic a relay with another --name, and keep the name for any topics that it has relayed from "+
				"this source, which a new name would store again", r.To, r.Name, item.Topic)
		}
		found[topicPartition{item.Topic, item.Partition}] = storedBookmark{mark, item.NextSeq}
	}
	return found, nil
}
