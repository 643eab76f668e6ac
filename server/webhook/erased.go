package webhook

import (
	"context"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
)

// A target's answer and a worker's error often quote the record, as in "no customer anna@example.org". They must
// disappear with the record. Whether it is still there is checked each time they are shown. Deleting them at the
// erasure would miss the answer to a request that is under way, and the answer in the record's dead letter.

// erasedError replaces a worker's error in the dead letter of an erased record.
const erasedError = "not shown, because the record was erased"

// hideAnswersOfDeleted removes the answers from the attempts whose records are no longer stored. That includes
// trimmed records, because a person who is erased after a trim can only be found in the dead-letter topic.
func (s *Service) hideAnswersOfDeleted(ctx context.Context, topic string, attempts []openapi.PushAttempt) {
	records := s.pages.Lookup(topic)
	for i := range attempts {
		if a := &attempts[i]; a.Answer != nil && records.Of(ctx, a.Partition, a.Offset) != pages.Stored {
			a.Answer = nil
		}
	}
}

// hideQuotes removes what may quote the record from the description of its dead letter.
func hideQuotes(l *openapi.DeadLetter) {
	l.Answer = nil
	if l.ID == nil { // a worker has written the error; that of a push is only a status
		l.Error = erasedError
	}
}

// ForgetErased makes the server forget the dead letters that an erasure has removed, if its topic is a dead-letter
// topic. Call it when the erasure has succeeded.
func (s *Service) ForgetErased(e *store.Erasure) {
	if index := s.letters.existingIndex(e.Partition.Topic); index != nil {
		erased := make([]letters.Position, len(e.Offsets))
		for i, offset := range e.Offsets {
			erased[i] = letters.Position{Partition: e.Partition.Number, Offset: offset}
		}
		index.Forget(erased)
		s.letters.readSoon()
	}
}

// Erased makes the server read a dead-letter topic again, and so forget its erased letters. It is for an erasure
// whose outcome is unknown; [Service.ForgetErased] is much cheaper.
func (s *Service) Erased(ctx context.Context, topic string) {
	if index := s.letters.existingIndex(topic); index != nil {
		index.Invalidate()
		catchUp(ctx, index)
	}
}
