package kafka

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/store"
)

// Kafka deletes a committed offset that has not been committed again for offsets.retention.minutes. A monthly job would
// then handle its whole topic again, or import its file twice. Each gateway therefore looks for idle consumers and named
// producers, and saves them again unchanged. It does so in their own transactions, so it cannot overwrite a change.

// renewGroupsPeriodically runs until the store is closed. It renews a group after a quarter of the retention, which
// leaves more than half of the retention for an outage of all gateways.
func (s *Store) renewGroupsPeriodically(retention time.Duration) {
	interval := min(retention/8, time.Hour)

	// The first scan comes early, in case gateways never run for long. The jitter keeps their scans apart.
	for wait := min(interval, time.Minute); ; wait = withJitter(interval) {
		select {
		case <-time.After(wait):
		case <-s.closed:
			return
		}

		if err := s.renewIdleGroups(context.Background(), retention/4); err != nil && !s.isClosed() {
			s.log.Warn("could not renew all idle consumers and producer names, which Kafka forgets after "+offsetsRetention,
				slog.Any("error", err))
		}
	}
}

// renewIdleGroups renews the consumers and named producers that have not been saved for maxAge, or that lack their mark.
// It also deletes the marks of those that are deleted. It carries on after an error, and returns the first.
func (s *Store) renewIdleGroups(ctx context.Context, maxAge time.Duration) (failed error) {
	groups, err := s.listGroups(ctx)
	if err != nil {
		return err
	}

	// In a random order, two gateways share the work, and rarely abort each other's transactions.
	groups = slices.DeleteFunc(groups, func(name string) bool { return !isConsumerGroup(name) && !isProducerGroup(name) })
	rand.Shuffle(len(groups), func(i, j int) { groups[i], groups[j] = groups[j], groups[i] })

	r := renewal{s, maxAge}
	for chunk := range slices.Chunk(groups, maxGroupsPerRequest) {
		byGroup, err := s.fetchOffsetsOfReadableGroups(ctx, chunk, nil)
		failed = cmp.Or(failed, err)
		for group, offsets := range byGroup {
			failed = cmp.Or(failed, r.renewGroup(ctx, group, offsets))
		}
	}
	return cmp.Or(failed, s.deleteMarksOfDeletedTopics(ctx), s.removeOldDeletionNotes(ctx, min(maxAge, deletionNoteLifetime)))
}

// A renewal is one scan for idle groups. The offsets of the scan may be stale, so they only select the groups. Each
// transaction reads its group again.
type renewal struct {
	*Store
	maxAge time.Duration
}

func (r renewal) isDue(savedAt int64, markKey string) bool {
	return ageOf(time.UnixMilli(savedAt)) > r.maxAge || !r.marks.has(markKey)
}

func (r renewal) renewGroup(ctx context.Context, group string, offsets kadm.OffsetResponses) (failed error) {
	if isProducerGroup(group) {
		return r.renewProducer(ctx, offsets)
	}

	for topic := range offsets {
		failed = cmp.Or(failed, ignoreUnknownTopic(r.renewConsumer(ctx, topic, group, offsets)))
	}
	return failed
}

func (r renewal) renewProducer(ctx context.Context, offsets kadm.OffsetResponses) error {
	seen, err := decodeProducerIdentity(offsets)
	if err != nil || seen.ID == 0 {
		return err
	}

	markKey := producerMarkKey(seen.Name)
	if seen.Deleted && r.marks.has(markKey) {
		return r.deleteMarks(ctx, markKey) // it would make the name look forgotten once the group has expired
	}
	if seen.Deleted || !r.isDue(seen.SavedAt, markKey) {
		return nil
	}

	decide := func(ctx context.Context, t *transaction) error {
		n, err := t.loadNamedProducer(ctx, seen.ID)
		if store.CodeOf(err) == store.CodeUnknownProducerID {
			return nil // it has just been deleted, or has lost states
		}
		if err == nil && r.isDue(n.SavedAt, markKey) {
			t.stageState(func(ctx context.Context) error { return t.saveNamedProducer(ctx, &n) })
		}
		return err
	}

	job := &transactionJob{unit: &store.Unit{}, decide: decide, alone: true}
	return r.runTransaction(ctx, groupIDForNamedProducer(seen.ID), job)
}

func (r renewal) renewConsumer(ctx context.Context, topic, name string, offsets kadm.OffsetResponses) error {
	// Check this first, so that the groups of other applications cause no lookups.
	seen := decodeConsumerOffsetMeta(offsets[topic][0].Metadata)
	markKey := consumerMarkKey(seen.TopicID, name)
	if seen.TopicID == "" || !r.isDue(seen.SavedAt, markKey) {
		return nil
	}

	decide := func(ctx context.Context, t *transaction) error {
		c, err := t.loadConsumer(ctx, topic, name)
		if err != nil || !c.exists || c.hasExternalCommits || !r.isDue(c.positions[0].SavedAt, markKey) {
			return err
		}
		return t.stageConsumer(ctx, c)
	}

	job := &transactionJob{unit: &store.Unit{}, decide: decide, alone: true}
	return r.runTransaction(ctx, consumerTransactionalID(topic, name), job)
}

func isProducerGroup(name string) bool { return strings.HasPrefix(name, namedProducerGroupPrefix) }
