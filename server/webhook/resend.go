package webhook

import (
	"context"
	"errors"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
)

const (
	// resendWait is how long a resend waits for memory and for its record.
	resendWait = 10 * time.Second
	// markTime is how long the mark of an accepted letter may take.
	markTime = 30 * time.Second
)

// resend is one request to send a record again.
type resend struct {
	topic    store.Topic
	consumer string
	original letters.Position
	setting  *pushSetting
	worker   *worker
	passed   bool // the push's position is beyond the record
	snapshot *letters.Snapshot
	letter   *letters.Letter // nil: the record has none
	erased   bool            // the record of the letter was erased, so its copy must not be sent either
}

// Resend makes one attempt to send a record of a push again, under its original id. If the target accepts it, its
// dead letter is closed. The caller calls [store.Confirm] before it shows the result.
func (s *Service) Resend(ctx context.Context, topic, consumer string, in openapi.ResendRequest) (openapi.ResendResponse, error) {
	r, err := s.prepareResend(ctx, topic, consumer, letters.Position{Partition: in.Partition, Offset: in.Offset})
	if err != nil {
		return openapi.ResendResponse{}, err
	}
	record, id, release, err := s.recordToResend(ctx, r)
	if err != nil {
		return openapi.ResendResponse{}, err
	}
	defer release()
	switch {
	case record == nil:
		return openapi.ResendResponse{Result: openapi.ResendGone}, nil
	case !r.setting.target.Matches(&record.Record):
		return openapi.ResendResponse{Result: openapi.ResendFiltered}, nil
	case r.letter == nil && !r.passed:
		return openapi.ResendResponse{Result: openapi.ResendWaiting}, nil
	}
	attempt := r.worker.Resend(ctx, r.setting.target, record, id)
	out := openapi.ResendResponse{Result: openapi.ResendFailed, Attempt: new(attemptBody(&attempt))}
	if !attempt.Delivered() {
		return out, nil
	}
	out.Result = openapi.ResendAccepted
	if r.letter == nil {
		return out, nil
	}
	marking, cancel := context.WithTimeout(context.WithoutCancel(ctx), markTime) // it was delivered, even if the caller has gone
	defer cancel()
	return out, s.closeLetters(marking, &r.topic, consumer, r.snapshot, letters.Resent, func(box letters.Mailbox) []letters.Position {
		if _, mark := box.Find(r.original); mark == letters.Resent {
			return nil
		}
		return []letters.Position{r.original}
	})
}

// prepareResend checks that the push can send, and finds out what it has done with the record.
func (s *Service) prepareResend(ctx context.Context, topic, consumer string, original letters.Position) (*resend, error) {
	t, setting, err := s.push(ctx, topic, consumer)
	if err != nil {
		return nil, err
	}
	v, id := s.loaded, pushID{t.ID, consumer}
	if s.worker(id) == nil { // another gateway has only just set it
		s.syncNow(ctx)
	}
	r := &resend{topic: t, consumer: consumer, original: original, setting: setting, worker: s.worker(id)}
	switch {
	case v.pause(id).because(&t) != "":
		return nil, store.Errorf(store.CodePushPaused, "the push %q of topic %q is paused; run oncelog push resume first", consumer, topic)
	case r.setting.target == nil:
		return nil, store.Errorf(store.CodeNotReady, "the server cannot decrypt the URL and secrets of this push; "+
			"start the server with the --secret-key-file that it had when the push was set, or set the push again")
	case r.worker == nil:
		return nil, store.Errorf(store.CodeNotReady, "the push is not running on this server at the moment")
	}
	if err := s.checkOffset(ctx, store.Partition{Topic: topic, Number: original.Partition}, original.Offset); err != nil {
		return nil, err
	}
	// The position comes first. A letter is stored together with it, so none that it has passed is then missed.
	c, err := s.consumers.Consumer(store.Peek(ctx), topic, consumer)
	if err != nil && store.CodeOf(err) != store.CodeUnknownConsumer {
		return nil, err
	}
	r.passed = hasPassed(&c, original)
	r.snapshot = s.readLetters(ctx, v, &t, consumer)
	box := r.snapshot.Mailbox(letterOwner(&t, consumer), v.marks(id))
	r.letter, _ = box.Find(original)
	r.erased = box.RecordErased(r.letter)
	return r, nil
}

func hasPassed(c *store.Consumer, record letters.Position) bool {
	return record.Partition < len(c.Partitions) && c.Partitions[record.Partition].NextOffset > record.Offset
}

// checkOffset fails unless a partition has reached an offset, even if its record has been deleted since.
func (s *Service) checkOffset(ctx context.Context, p store.Partition, offset int64) error {
	b, err := s.engine.Bounds(ctx, p)
	if err == nil && offset >= b.HighWatermark {
		refusal := store.Errorf(store.CodeOffsetOutOfRange, "there is no record at offset %d yet; the partition's next one gets offset %d", offset, b.HighWatermark)
		refusal.Bounds = &b
		return refusal
	}
	return err
}

// recordToResend returns the original record, or after a trim the copy in its letter together with the id. The
// record is nil if there is neither. Unless it fails, the caller must call release.
func (s *Service) recordToResend(ctx context.Context, r *resend) (_ *push.Record, id string, release func(), err error) {
	stored, release, err := s.readForResend(ctx, r, r.topic.Name, r.original)
	if l := r.letter; store.CodeOf(err) == store.CodeRecordsTrimmed && l != nil && l.ID != "" && !l.Omitted && !r.erased {
		id = l.ID
		if stored, release, err = s.readForResend(ctx, r, r.setting.shown.Settings.DeadLetterTopic, l.Stored); stored != nil {
			stored.Record = letters.Unwrap(stored.Record)
		}
	}
	switch {
	case store.CodeOf(err) == store.CodeRecordsTrimmed:
		return nil, "", func() {}, nil
	case err != nil || stored == nil:
		return nil, "", release, err
	}
	return push.NewRecord(stored.Record, r.original.Partition, r.original.Offset, stored.AppendedAt), id, release, nil
}

// readForResend reads one record within the memory of the push. It is nil if it has been erased.
func (s *Service) readForResend(ctx context.Context, r *resend, topic string, at letters.Position) (_ *pages.Record, release func(), err error) {
	limited, cancel := context.WithTimeout(ctx, resendWait)
	defer cancel()
	page, release, err := s.pages.Read(limited, r.setting.url, store.Partition{Topic: topic, Number: at.Partition}, at.Offset)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = store.Errorf(store.CodeOverloaded, "the records that pushes are sending use all the memory set aside for them; try again later")
	}
	if err != nil {
		return nil, nil, err
	}
	record, err := pages.Find(&page, at.Offset)
	if err != nil {
		release()
	}
	return record, release, err
}
