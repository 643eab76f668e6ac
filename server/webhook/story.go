package webhook

import (
	"context"
	"slices"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/fair"
)

// StoryRequest names a record, and says what the caller may see.
type StoryRequest struct {
	Partition store.Partition
	Offset    int64
	// AppendedAt stands in for the record's own time if that is deleted. Zero: it is not known.
	AppendedAt time.Time
	// Read reads within the memory of the request.
	Read func(store.Read) (store.Records, error)
	// MaySee says whether a consumer without a push is shown.
	MaySee func(*store.Consumer) bool
	// Answers says whether the answers of targets are shown.
	Answers bool
	// Brief leaves out which record this one waits behind, because finding that can take many reads.
	Brief bool
}

// story is what all consumers' parts of a story share.
type story struct {
	topic     store.Topic
	view      *view
	position  letters.Position
	record    *batch.Record // nil: it is not stored
	arrival   time.Time     // zero: it is not known
	erased    bool
	answers   bool
	snapshots map[string]*letters.Snapshot // by dead-letter topic

	letterTopics map[string]*letterTopic // by name
}

// Story says what has become of a record. The caller calls [store.Confirm] before it shows that.
func (s *Service) Story(ctx context.Context, in *StoryRequest) (openapi.Story, error) {
	out := openapi.Story{Topic: in.Partition.Topic, Partition: in.Partition.Number, Offset: in.Offset, Consumers: []openapi.StoryConsumer{}}
	t, v, err := s.find(ctx, in.Partition.Topic)
	if err != nil {
		return out, err
	}
	stored, erased, err := s.readForStory(ctx, in)
	if err != nil {
		return out, err
	}
	st := story{
		topic: t, view: v, position: letters.Position{Partition: in.Partition.Number, Offset: in.Offset},
		erased: erased, answers: in.Answers, snapshots: map[string]*letters.Snapshot{},
		arrival: in.AppendedAt, letterTopics: map[string]*letterTopic{},
	}
	out.Erased = erased
	if stored != nil {
		out.Stored, st.arrival, st.record = true, stored.AppendedAt, &stored.Record
	}
	if !st.arrival.IsZero() {
		out.AppendedAt = new(formatTime(st.arrival))
	}
	// All positions come before the letters. A letter is stored together with its position, so a record that
	// has just been given up cannot look as if it had been handled.
	consumers, err := s.storyConsumers(ctx, &st, in.MaySee)
	if err != nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTime) // for all dead-letter topics together
	defer cancel()
	for i := range consumers {
		out.Consumers = append(out.Consumers, s.consumerStory(ctx, &st, &consumers[i]))
	}
	if !in.Brief {
		s.nameBlockers(ctx, in, &st, consumers, out.Consumers)
	}
	return out, nil
}

// readForStory returns the record. It is nil if it has been trimmed or erased.
func (s *Service) readForStory(ctx context.Context, in *StoryRequest) (record *pages.Record, erased bool, err error) {
	if err := s.checkOffset(ctx, in.Partition, in.Offset); err != nil {
		return nil, false, err
	}
	page, err := in.Read(store.Read{Partition: in.Partition, Offset: in.Offset, MaxRecords: 1, MaxBytes: 1})
	if store.CodeOf(err) == store.CodeRecordsTrimmed {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	record, err = pages.Find(&page, in.Offset)
	return record, record == nil && !s.clustered, err // Kafka's holes come from compaction and transactions
}

// storyConsumer is a consumer, with its position in the partition of the story's record.
type storyConsumer struct {
	name   string
	at     store.ConsumerPosition
	passed bool
}

func (s *Service) storyConsumers(ctx context.Context, st *story, maySee func(*store.Consumer) bool) (all []storyConsumer, err error) {
	ctx = store.Peek(ctx)
	names, err := s.consumers.Consumers(ctx, st.topic.Name)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		fair.GiveWay()
		c, err := s.consumers.Consumer(ctx, st.topic.Name, name)
		switch {
		case store.CodeOf(err) == store.CodeUnknownConsumer: // it has just been deleted
		case err != nil:
			return nil, err
		case st.view.push(pushID{st.topic.ID, name}) != nil || maySee(&c):
			one := storyConsumer{name: name, passed: hasPassed(&c, st.position)}
			if n := st.position.Partition; n < len(c.Partitions) {
				one.at = c.Partitions[n]
			}
			all = append(all, one)
		}
	}
	return all, nil
}

func (s *Service) consumerStory(ctx context.Context, st *story, c *storyConsumer) openapi.StoryConsumer {
	id, out := pushID{st.topic.ID, c.name}, openapi.StoryConsumer{Name: c.name}
	if p := st.view.push(id); p != nil {
		out.Push, out.Filtered = true, st.record != nil && p.target != nil && !p.target.Matches(st.record)
	}
	failing := false
	if w := s.worker(id); w != nil && out.Push {
		f, failed := w.FailureOf(st.position.Partition, st.position.Offset)
		failing = failed && !st.erased && !c.passed && st.view.pause(id).because(&st.topic) == ""
		if out.Attempt = w.lastAttempt(st.position); out.Attempt == nil && failed { // other records' attempts have displaced it
			out.Attempt = new(attemptBody(&f.Last))
		}
	}
	dead := st.view.deadLetterTopic(id)
	if st.snapshots[dead] == nil {
		st.snapshots[dead] = s.readLetters(ctx, st.view, &st.topic, c.name)
	}
	box := st.snapshots[dead].Mailbox(letterOwner(&st.topic, c.name), st.view.marks(id))
	letter, mark := box.FindFor(st.position, st.record)
	switch {
	case failing:
		out.State = openapi.StoryFailing
	case letter != nil && mark == letters.Open:
		out.State = openapi.StoryDeadLetter
	case st.record != nil && !c.passed:
		out.State = openapi.StoryWaiting
	case !box.Complete():
		out.State = openapi.StoryUnknown
	case mark == letters.Resent:
		out.State, out.Outcome = openapi.StoryResent, openapi.StoryOutcomeDelivered
	case mark == letters.Dismissed:
		out.State = openapi.StoryDismissed
	case st.erased && !wasAccepted(out.Attempt): // a consumer passes a hole without handling anything
		out.State = openapi.StoryUnknown
	default:
		out.State, out.Outcome = openapi.StoryPassed, s.outcome(ctx, st, c, &out)
	}
	if letter != nil {
		out.Letter = new(letterBody(letter))
	}
	st.hideAnswers(&out, st.erased || box.RecordErased(letter))
	return out
}

func wasAccepted(a *openapi.PushAttempt) bool {
	return a != nil && a.Status != nil && *a.Status/100 == 2
}

// hideAnswers removes the answers that the caller may not see, and those that may quote a deleted record.
func (st *story) hideAnswers(c *openapi.StoryConsumer, erased bool) {
	if c.Attempt != nil && (!st.answers || st.record == nil) {
		c.Attempt.Answer = nil
	}
	if c.Letter != nil && !st.answers {
		c.Letter.Answer = nil
	}
	if c.Letter != nil && erased {
		hideQuotes(c.Letter, erasedError)
	}
}

// lastAttempt returns a copy of the newest attempt at a record; nil if none is remembered.
func (w *worker) lastAttempt(record letters.Position) *openapi.PushAttempt {
	all := w.attempts.list()
	i := slices.IndexFunc(all, func(a openapi.PushAttempt) bool { return a.Partition == record.Partition && a.Offset == record.Offset })
	if i < 0 {
		return nil
	}
	return new(all[i])
}
