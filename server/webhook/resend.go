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

// Why a resend finds nothing to send.
const (
	goneErased  = "the record has been erased"
	goneInKafka = "there is no record at this offset"
	goneTrimmed = "the record has been trimmed, and no dead letter has both its value and its id"
	goneDiffers = "the record at this offset is not the dead letter's, as after a copy from another server; the letter stays open"
	goneBeyond  = "the dead letter's offset is beyond the end of the partition, as after a copy from another server"
	goneCopied  = "the record has been trimmed, and its dead letter comes from another server, where the record may have been erased"
)

// resend is one request to send a record again.
type resend struct {
	topic    store.Topic
	consumer string
	original letters.Position
	setting  *pushSetting
	worker   *worker
	passed   bool // the push has done with the record
	snapshot *letters.Snapshot
	box      letters.Mailbox
}

// resendable is what a resend has found at its position.
type resendable struct {
	record *push.Record    // nil: there is nothing to send
	gone   string          // why not
	letter *letters.Letter // of the record; nil: it has none
}

// Resend makes one attempt to send a record of a push again, under its original id. It first waits until the push's
// concurrency and rate allow that. If the target accepts the record, its dead letter is closed. The caller calls
// [store.Confirm] before it shows the result.
func (s *Service) Resend(ctx context.Context, topic, consumer string, in openapi.ResendRequest) (openapi.ResendResponse, error) {
	r, err := s.prepareResend(ctx, topic, consumer, letters.Position{Partition: in.Partition, Offset: in.Offset})
	if err != nil {
		return openapi.ResendResponse{}, err
	}
	out, found, release := openapi.ResendResponse{}, resendable{}, func() {}
	attempt, err := r.worker.ResendFound(ctx, in.Partition, func(target *push.Target) (_ *push.Record, id string, err error) {
		found, release, err = s.findResendable(ctx, r)
		switch {
		case err != nil:
		case found.record == nil:
			out = openapi.ResendResponse{Result: openapi.ResendGone, Reason: found.gone}
		case !target.Matches(&found.record.Record):
			out.Result = openapi.ResendFiltered
		case found.letter != nil:
			return found.record, found.letter.ID, nil // in a copy of the topic, the record itself may have another id
		case !r.passed:
			out.Result = openapi.ResendWaiting
		default:
			return found.record, "", nil
		}
		return nil, "", err
	})
	release()
	if attempt == nil {
		return out, err
	}
	out = openapi.ResendResponse{Result: openapi.ResendFailed, Attempt: new(attemptBody(attempt))}
	if !attempt.Delivered() {
		return out, nil
	}
	out.Result = openapi.ResendAccepted
	if found.letter == nil {
		s.noteResent(ctx, &r.topic, consumer, r.original)
		return out, nil
	}
	marking, cancel := context.WithTimeout(context.WithoutCancel(ctx), markTime) // it was delivered, even if the caller has gone
	defer cancel()
	return out, s.markLetters(marking, &r.topic, consumer, r.snapshot, func(box letters.Mailbox) *letters.Marks {
		if box.MarkOf(found.letter) == letters.Resent {
			return nil
		}
		return box.Close(found.letter, letters.Resent)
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
	// The position comes first. A letter is stored together with it, so none that it has passed is then missed.
	c, err := s.consumers.Consumer(store.Peek(ctx), topic, consumer)
	if err != nil && store.CodeOf(err) != store.CodeUnknownConsumer {
		return nil, err
	}
	r.passed = hasPassed(&c, original)
	r.snapshot = s.readLetters(ctx, v, &t, consumer)
	r.box = r.snapshot.Mailbox(letterOwner(&t, consumer), v.marks(id))
	return r, nil
}

// hasPassed reports whether a record is before a consumer's position, or done.
func hasPassed(c *store.Consumer, record letters.Position) bool {
	if record.Partition >= len(c.Partitions) {
		return false
	}
	p := &c.Partitions[record.Partition]
	return p.NextOffset > record.Offset || p.Done.Contains(record.Offset)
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

// findResendable returns the original record, or after a trim the copy in its letter. The caller must call release, even
// after an error.
func (s *Service) findResendable(ctx context.Context, r *resend) (_ resendable, release func(), err error) {
	letter, mark := r.box.Find(r.original)
	if err := s.checkOffset(ctx, store.Partition{Topic: r.topic.Name, Number: r.original.Partition}, r.original.Offset); err != nil {
		if letter != nil && store.CodeOf(err) == store.CodeOffsetOutOfRange {
			err = nil
		}
		return resendable{gone: goneBeyond}, func() {}, err
	}
	stored, release, err := s.readForResend(ctx, r, r.topic.Name, r.original)
	switch {
	case store.CodeOf(err) == store.CodeRecordsTrimmed:
		return s.findCopy(ctx, r, letter)
	case err != nil:
		return resendable{}, release, err
	case stored == nil && s.clustered:
		return resendable{gone: goneInKafka}, release, nil
	case stored == nil:
		return resendable{gone: goneErased}, release, nil
	case letter != nil && mark == letters.Open && !letter.StandsFor(&stored.Record):
		// The request may mean the letter's record. Once the letter is dismissed, it can only mean the stored one.
		return resendable{gone: goneDiffers}, release, nil
	}
	letter, _ = r.box.FindFor(r.original, &stored.Record)
	return resendable{record: r.asPushed(stored), letter: letter}, release, nil
}

// findCopy is findResendable for a record that has been trimmed. Its letter may be nil.
func (s *Service) findCopy(ctx context.Context, r *resend, letter *letters.Letter) (_ resendable, release func(), err error) {
	switch {
	case r.box.RecordErased(letter):
		return resendable{gone: goneErased}, func() {}, nil
	case letter == nil || letter.ID == "" || letter.Omitted:
		return resendable{gone: goneTrimmed}, func() {}, nil
	case !letter.StandsFor(nil):
		return resendable{gone: goneCopied}, func() {}, nil
	}
	stored, release, err := s.readForResend(ctx, r, r.setting.shown.Settings.DeadLetterTopic, letter.Stored)
	if stored == nil {
		if store.CodeOf(err) == store.CodeRecordsTrimmed {
			err = nil
		}
		return resendable{gone: goneTrimmed}, release, err
	}
	stored.Record = letters.Unwrap(stored.Record)
	return resendable{record: r.asPushed(stored), letter: letter}, release, nil
}

func (r *resend) asPushed(stored *pages.Record) *push.Record {
	return push.NewRecord(stored.Record, r.original.Partition, r.original.Offset, stored.AppendedAt)
}

// readForResend reads one record within the memory of the push. It is nil if it has been erased. The caller must call
// release, even after an error.
func (s *Service) readForResend(ctx context.Context, r *resend, topic string, at letters.Position) (_ *pages.Record, release func(), err error) {
	limited, cancel := context.WithTimeout(ctx, resendWait)
	defer cancel()
	page, release, err := s.pages.Read(limited, r.setting.url, store.Partition{Topic: topic, Number: at.Partition}, at.Offset)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = store.Errorf(store.CodeOverloaded, "the records that pushes are sending use all the memory set aside for them; try again later")
	}
	if err != nil {
		return nil, func() {}, err
	}
	record, err := pages.Find(&page, at.Offset)
	return record, release, err
}
