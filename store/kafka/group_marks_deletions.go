package kafka

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"time"
)

// Neither the write of a consumer's mark nor the deletion of its offsets is part of a transaction. A commit through one
// gateway can therefore write the mark after another gateway has deleted the consumer, which would then look forgotten.
// So a deletion first writes a deletion note, and a consumer that has such a note never counts as forgotten.
//
// The note is removed when the consumer has been created again, or else by the renewal of groups. Each deletion has a note
// with its own key, so that a slow removal cannot hit the note of a later deletion.

// deletionNoteLifetime is the age at which the renewal removes a deletion note. By then, every commit that overlapped the
// deletion has long written its mark.
const deletionNoteLifetime = 10 * leaderTimeout

func (c *consumerState) newDeletionNote() groupMark {
	return groupMark{
		key:             groupMarkPrefix + "deletions/" + rand.Text(),
		Topic:           c.topic.Name,
		TopicID:         c.topic.ID,
		DeletedConsumer: c.name,
		DeletedAt:       time.Now().UnixMilli(),
	}
}

// keysOfDeletionNotes returns the keys of a consumer's deletion notes.
func (g *groupMarks) keysOfDeletionNotes(c *consumerState) (keys []string) {
	g.mu.Lock()
	defer g.mu.Unlock()

	for key, note := range g.deletionNotes {
		if note.TopicID == c.topic.ID && note.DeletedConsumer == c.name {
			keys = append(keys, key)
		}
	}
	return keys
}

// removeEarlierDeletionNotes is called after the commit that has created a consumer again. That commit cannot be undone,
// so a failure is only logged, and left to the renewal of groups.
func (t *transaction) removeEarlierDeletionNotes(ctx context.Context) {
	if len(t.earlierDeletionNotes) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(detachContext(ctx), markTimeout)
	defer cancel()

	// If two gateways have deleted the consumer at once, the slower one may have deleted the new offsets too.
	offsets, err := t.fetchGroupOffsetsSnapshot(ctx, t.consumer.name, t.consumer.topic.Name, false)
	if err == nil && len(offsets.offsets) > 0 {
		err = t.deleteMarks(ctx, t.earlierDeletionNotes...)
	}
	if err != nil {
		t.log.WarnContext(ctx, "could not note in "+settingsTopic+" yet that a deleted consumer exists again",
			slog.String("consumer", t.consumer.name), slog.Any("error", err))
	}
}

// removeOldDeletionNotes removes the deletion notes that are older than maxAge. It carries on after an error, and returns
// the first.
func (s *Store) removeOldDeletionNotes(ctx context.Context, maxAge time.Duration) (failed error) {
	for _, mark := range s.marks.all() {
		if !mark.isDeletionNote() || ageOf(time.UnixMilli(mark.DeletedAt)) < maxAge {
			continue
		}

		// deleteMarksOfDeletedTopics removes the notes of a deleted topic, and gateways with other Kafka users their own.
		failed = cmp.Or(failed, ignoreUnauthorized(ignoreUnknownTopic(s.removeDeletionNote(ctx, mark))))
	}
	return failed
}

// removeDeletionNote also removes a mark that has been written late, unless the consumer exists again.
func (s *Store) removeDeletionNote(ctx context.Context, note groupMark) error {
	c, err := s.loadConsumer(ctx, note.Topic, note.DeletedConsumer)
	if err != nil {
		return err
	}

	markKey := consumerMarkKey(note.TopicID, note.DeletedConsumer)
	if c.exists || !s.marks.has(markKey) {
		return s.deleteMarks(ctx, note.key)
	}
	return s.deleteMarks(ctx, markKey, note.key)
}
