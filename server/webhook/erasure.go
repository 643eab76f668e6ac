package webhook

import (
	"context"
	"errors"
	"log/slog"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
)

// A target's answer and a worker's error often quote the record, as in "no customer anna@example.org". They must
// disappear with the record. Whether it is still there is checked each time they are shown. Deleting them at the
// erasure would miss the answer to a request that is under way, and the answer in the record's dead letter.

// These replace a worker's error in the description of a dead letter.
const (
	erasedErrorPlaceholder   = "not shown, because the record was erased"
	mismatchErrorPlaceholder = "not shown, because the record may have been erased on another server"
)

// redactResponsesOfDeletedRecords removes the answers from the attempts whose records are no longer stored. That includes
// trimmed records, because a person who is erased after a trim can only be found in the dead-letter topic.
func (s *Service) redactResponsesOfDeletedRecords(ctx context.Context, topic string, attempts []openapi.PushAttempt) {
	records := s.pages.Lookup(topic)
	for i := range attempts {
		if a := &attempts[i]; a.Answer != nil && records.Of(ctx, a.Partition, a.Offset) != pages.Stored {
			a.Answer = nil
		}
	}
}

// recordKeyIfStillStored returns the key of a failing record, unless that is no longer stored.
func recordKeyIfStillStored(ctx context.Context, records *pages.Lookup, f *push.Failure) string {
	if f.Key == "" || records.Of(ctx, f.Last.Partition, f.Offset) != pages.Stored {
		return ""
	}
	return f.Key
}

// redactDeadLetter removes what may quote the record from the description of its dead letter.
func redactDeadLetter(l *openapi.DeadLetter, placeholder string) {
	l.Answer = nil
	if l.ID == nil { // a worker has written the error; that of a push is only a status
		l.Error = placeholder
	}
}

// ForgetErased makes the server forget the dead letters that an erasure has removed, if its topic is a dead-letter
// topic, what the dead letters of the erased records quote, and the former filters of the topic's pushes. Call it when the
// erasure has succeeded.
func (s *Service) ForgetErased(ctx context.Context, e *store.Erasure) {
	erased := make([]letters.Position, len(e.Offsets))
	for i, offset := range e.Offsets {
		erased[i] = letters.Position{Partition: e.Partition.Number, Offset: offset}
	}
	if index := s.deadLetters.existingIndex(e.Partition.Topic); index != nil {
		index.Forget(erased)
		s.deadLetters.requestEarlyPoll()
	}
	if err := s.markDeadLettersOfErasedRecords(ctx, e.Partition.Topic, erased); err != nil { // as in a full store, which must not fail the erasure
		s.opts.Logger.WarnContext(ctx, "dead letters of erased records will show their answers again after the records' offsets are trimmed; "+
			"erase those letters too", slog.String("topic", e.Partition.Topic), slog.Any("error", err))
	}
	if err := s.purgeOldFilterValues(ctx, e.Partition.Topic); err != nil {
		s.opts.Logger.WarnContext(ctx, "the former filters of pushes stay until the next erasure in their topic",
			slog.String("topic", e.Partition.Topic), slog.Any("error", err))
	}
}

// markDeadLettersOfErasedRecords marks the dead letters of erased records. After a trim, the log no longer tells that a record was erased.
// Without the mark, its letter would then show the answer again, and a resend would send the letter's copy of it.
func (s *Service) markDeadLettersOfErasedRecords(ctx context.Context, topic string, erased []letters.Position) error {
	if s.settings == nil {
		return nil
	}
	t, cache, err := s.findTopicAndSettings(store.Peek(ctx), topic)
	if err != nil {
		return err
	}
	consumers, _ := cache.consumersWithDeadLetterTopics()
	for id := range consumers {
		if id.topicID == t.ID {
			snapshot := s.readDeadLetters(ctx, cache, &t, id.consumer)
			err = errors.Join(err, s.markDeadLetters(ctx, &t, id.consumer, snapshot, func(box letters.Mailbox) *letters.Marks { return box.NoteErased(erased) }))
		}
	}
	return err
}

// Erased makes the server read a dead-letter topic again, and so forget its erased letters. It is for an erasure
// whose outcome is unknown; [Service.ForgetErased] is much cheaper.
func (s *Service) Erased(ctx context.Context, topic string) {
	if index := s.deadLetters.existingIndex(topic); index != nil {
		index.Invalidate()
		catchUpWithTimeout(ctx, index)
	}
}
