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

// A push target's response or a consumer client's error message often quotes the record, as in "no customer
// anna@example.org". Such text must no longer be shown once the record is erased, so the server checks that the
// record still exists each time it shows the text. Deleting the text at erase time would not be enough: it
// would miss the response to a request in flight, and the response stored in the record's dead letter.

// These placeholders replace a consumer client's error message in the API description of a dead letter, when
// the message might quote an erased record.
const (
	erasedErrorPlaceholder   = "not shown, because the record was erased"
	mismatchErrorPlaceholder = "not shown, because the record may have been erased on another server"
)

// redactResponsesOfDeletedRecords removes the target's response body from each delivery attempt whose record is
// no longer stored, because the body may quote personal data. Records deleted by retention count too, because a
// request to erase that data can no longer find them.
func (s *Service) redactResponsesOfDeletedRecords(ctx context.Context, topic string, attempts []openapi.PushAttempt) {
	records := s.pages.Lookup(topic)
	for i := range attempts {
		if a := &attempts[i]; a.Answer != nil && records.Presence(ctx, a.Partition, a.Offset) != pages.Stored {
			a.Answer = nil
		}
	}
}

// recordKeyIfStillStored returns the key of a record whose delivery is failing. It returns "" if the record has
// been erased or trimmed, so that deleted data is not shown.
func recordKeyIfStillStored(ctx context.Context, records *pages.Lookup, f *push.Failure) string {
	if f.Key == "" || records.Presence(ctx, f.Last.Partition, f.Offset) != pages.Stored {
		return ""
	}
	return f.Key
}

// redactDeadLetter removes the fields that may quote the original record from the API description of a dead
// letter: the target's response body and a consumer client's error message.
func redactDeadLetter(l *openapi.DeadLetter, placeholder string) {
	l.Answer = nil
	// A dead letter without a webhook ID was written by a consumer client, whose error message may quote the
	// record. The error of a webhook delivery is only a status, which is safe to show.
	if l.ID == nil {
		l.Error = placeholder
	}
}

// markDeadLetterErased says in the API description of a dead letter that its record was erased, and redacts it.
func markDeadLetterErased(l *openapi.DeadLetter) {
	l.Erased = true
	redactDeadLetter(l, erasedErrorPlaceholder)
}

// ForgetErased drops what the service still holds about erased records. Call it after the erasure has
// succeeded. It does three things:
//
//   - If the records were dead letters, it removes them from the in-memory index.
//   - It marks the dead letters of the erased records, so that text that may quote those records stays hidden.
//   - It deletes the former filter values of the topic's push subscriptions, which may contain personal data.
func (s *Service) ForgetErased(ctx context.Context, e *store.Erasure) {
	erased := make([]letters.Position, len(e.Offsets))
	for i, offset := range e.Offsets {
		erased[i] = letters.Position{Partition: e.Partition.Number, Offset: offset}
	}

	if index := s.deadLetters.Index(e.Partition.Topic); index != nil {
		index.RemoveErased(erased)
		s.deadLetters.RequestEarlyPoll()
	}

	// Writing the settings can fail, for example when the store is full. Such errors are only logged, because
	// they must not fail an erasure that has already succeeded.
	if err := s.markDeadLettersOfErasedRecords(ctx, e.Partition.Topic, erased); err != nil {
		s.opts.Logger.WarnContext(ctx,
			"dead letters of erased records will show their answers again after the records' offsets are trimmed; "+
				"erase those letters too",
			slog.String("topic", e.Partition.Topic), slog.Any("error", err))
	}
	if err := s.purgeOldFilterValues(ctx, e.Partition.Topic); err != nil {
		s.opts.Logger.WarnContext(ctx, "the former filters of pushes stay until the next erasure in their topic",
			slog.String("topic", e.Partition.Topic), slog.Any("error", err))
	}
}

// purgeOldFilterValues removes the filter values that a topic's push subscriptions no longer use from their
// histories.
func (s *Service) purgeOldFilterValues(ctx context.Context, topic string) error {
	t, _, err := s.findTopicAndSettings(store.Peek(ctx), topic)
	if err != nil {
		return err
	}
	return s.ruleHistory.PurgeOldFilterValues(ctx, t.ID)
}

// markDeadLettersOfErasedRecords durably flags the dead letters whose original records were erased, so that
// their copies of the data are never shown or resent. A stored flag is needed because the log itself shows an
// erasure only until retention removes that offset.
func (s *Service) markDeadLettersOfErasedRecords(ctx context.Context, topic string, erased []letters.Position) error {
	t, cache, err := s.findTopicAndSettings(store.Peek(ctx), topic)
	if err != nil {
		return err
	}

	consumers, _ := cache.consumersWithDeadLetterTopics()
	for _, k := range consumers {
		if k.TopicID == t.ID {
			snapshot := s.readDeadLetters(ctx, cache, &t, k.Consumer)
			flagErased := func(view letters.ConsumerView) *letters.States { return view.FlagErased(erased) }
			err = errors.Join(err, s.updateDeadLettersInSnapshot(ctx, &t, k.Consumer, snapshot, flagErased))
		}
	}
	return err
}

// Erased rebuilds the in-memory index of a dead-letter topic, which drops any erased dead letters from it. Call
// it after an erasure whose outcome is unknown. After a successful erasure, [Service.ForgetErased] is much
// cheaper.
func (s *Service) Erased(ctx context.Context, topic string) {
	if index := s.deadLetters.Index(topic); index != nil {
		index.Invalidate()
		refreshIndexWithTimeout(ctx, index)
	}
}
