package webhook

import (
	"context"
	"slices"

	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/offsets"
)

// NoteDeadLetter lets the server learn which dead-letter topic a consumer client uses. If the client's atomic
// write u contains dead letters, their topic is stored as the consumer's dead-letter topic.
//
// Call it before committing u, so that a crash cannot leave dead letters in a topic that the server does not
// watch. If u is invalid, the error is left for the commit to report.
func (s *Service) NoteDeadLetter(ctx context.Context, u *store.Unit) error {
	originals, ok := deadLetteredOffsets(u)
	if !ok {
		return nil
	}

	commit := &u.Positions[0]
	err := s.registerClientDeadLetterTopic(ctx, u.Principal, commit, originals, u.Appends[0].Partition.Topic)
	switch store.CodeOf(err) { //nolint:exhaustive // only these codes mean that u is invalid, which the commit will report
	case store.CodeUnknownTopic, store.CodeTopicDeleting, store.CodeUnknownConsumer, store.CodeOffsetOutOfRange,
		store.CodeRecordsTrimmed:
		return nil
	}
	return err
}

// deadLetteredOffsets returns the original offsets of the dead letters in the atomic write u. ok is true only
// if:
//
//   - u commits an offset for exactly one partition,
//   - u appends only dead letters, all to the same topic, and
//   - each dead letter is for a different record of the committed partition.
func deadLetteredOffsets(u *store.Unit) (originals offsets.Set, ok bool) {
	if len(u.Positions) != 1 || len(u.Appends) == 0 {
		return offsets.Set{}, false
	}

	var found []offsets.Range
	var reader batch.Reader
	var record batch.Record
	for i := range u.Appends {
		a := &u.Appends[i]
		if a.Partition.Topic != u.Appends[0].Partition.Topic || reader.ResetVerified(a.Batch.Bytes) != nil {
			return offsets.Set{}, false
		}

		for range reader.Len() {
			if _, err := reader.Next(&record); err != nil {
				return offsets.Set{}, false
			}
			h, isLetter := letters.Parse(record.Headers)
			origin := store.Partition{Topic: h.Topic, Number: h.Original.Partition}
			if !isLetter || u.Positions[0].Partition != origin {
				return offsets.Set{}, false
			}
			found = append(found, offsets.Range{First: h.Original.Offset, Last: h.Original.Offset})
		}
	}

	originals = offsets.Of(found...)
	return originals, originals.Count() == int64(len(found))
}

func (s *Service) registerClientDeadLetterTopic(
	ctx context.Context, principal string, commit *store.PositionCommit, originals offsets.Set, name string,
) error {
	t, cache, err := s.findTopicAndSettings(ctx, commit.Partition.Topic)
	if err != nil {
		return err
	}
	dead, err := s.engine.Topic(ctx, name)
	if err != nil {
		return err
	}

	before := cache.deadLetterStates(consumerID{t.ID, commit.Consumer})
	hadLetters := before != nil && before.WrittenByClient
	if hadLetters && before.TopicID == dead.ID {
		return nil
	}
	if passes, err := s.isValidDeadLetterCommit(ctx, principal, commit, originals); err != nil || !passes {
		return err
	}

	if hadLetters {
		key := settings.KeyOf(&t, commit.Consumer)
		if err := s.ruleHistory.AddFormerDeadLetterTopic(ctx, key, before.Topic); err != nil {
			return err
		}
	}

	defer s.applySettingsNow(ctx) // starts the dead-letter watcher if it is not running yet
	return s.updateDeadLetterStates(ctx, &t, commit.Consumer, func(old *letters.States) (*letters.States, error) {
		states := letters.States{Topic: dead.Name, TopicID: dead.ID, WrittenByClient: true}
		if old != nil && old.TopicID == dead.ID {
			states.Resolved, states.Erased, states.RetryTopics = old.Resolved, old.Erased, old.RetryTopics
		}
		return &states, nil
	})
}

// isValidDeadLetterCommit reports whether an offset commit acknowledges the dead-lettered records at the
// offsets in originals. It must either list exactly those offsets as completed out of order, or advance to just
// past a single such record. The commit must also come from a principal that may use the consumer, and must not
// be fenced.
func (s *Service) isValidDeadLetterCommit(
	ctx context.Context, principal string, commit *store.PositionCommit, originals offsets.Set,
) (bool, error) {
	c, err := s.engine.Consumer(store.Peek(ctx), commit.Partition.Topic, commit.Consumer)
	if err != nil {
		return false, err
	}
	ownedByAnother := c.Owner != "" && c.Owner != principal
	if ownedByAnother || commit.Partition.Number >= len(c.Partitions) {
		return false, nil
	}
	if commit.Generation == 0 || commit.Generation != c.Partitions[commit.Partition.Number].Generation {
		return false, nil
	}

	if originals == commit.Done {
		return true, nil
	}
	if originals.Count() != 1 || !originals.From(commit.NextOffset).Empty() {
		return false, nil
	}
	offset := slices.Collect(originals.Ranges())[0].First
	if offset+1 == commit.NextOffset {
		return true, nil
	}

	// A consumer client commits the offset of its next record, which is greater than offset+1 if erasures or
	// Kafka transaction markers have left a gap. Check that no record lies in between.
	page, release, err := s.pages.Read(ctx, principal, commit.Partition, offset+1)
	if err != nil {
		return false, err
	}
	defer release()

	last := true
	_, err = pages.Each(&page, offset+1, func(next *pages.Record) bool {
		last = next.Offset >= commit.NextOffset
		return false
	})
	return last, err
}
