package webhook

import (
	"context"
	"encoding/json"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/store"
)

// lettersPrefix, followed by a consumer's name, is the setting with the marks of its dead letters.
const lettersPrefix = "letters/"

// catchUpTime is how long a request waits for unread letters. After that, its list is not complete.
const catchUpTime = 10 * time.Second

// letterSetting is the stored marks of one consumer.
type letterSetting struct {
	topic string // of the consumer
	marks *letters.Marks
}

func parseLetterSetting(setting *store.Setting) letterSetting {
	return letterSetting{topic: setting.Topic, marks: letters.ParseMarks(setting.Value)}
}

// marks returns the marks of a consumer; nil if it has none.
func (v *view) marks(id pushID) *letters.Marks {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.letters[id].marks
}

// deadLetterTopic returns the current dead-letter topic of a consumer; "" if it has none.
func (v *view) deadLetterTopic(id pushID) string {
	if p := v.push(id); p != nil {
		return p.shown.Settings.DeadLetterTopic
	}
	if marks := v.marks(id); marks != nil && marks.Worker {
		return marks.Topic
	}
	return ""
}

func letterOwner(t *store.Topic, consumer string) letters.Owner {
	return letters.Owner{Topic: t.Name, Consumer: consumer, SinceMs: t.CreatedAt.UnixMilli()}
}

// readLetters returns the present letters in a consumer's dead-letter topic. There are none if it has no such topic.
func (s *Service) readLetters(ctx context.Context, v *view, t *store.Topic, consumer string) *letters.Snapshot {
	dead := v.deadLetterTopic(pushID{t.ID, consumer})
	if dead == "" {
		return &letters.Snapshot{}
	}
	return catchUp(ctx, s.letterIndex(ctx, t.Name, consumer, dead))
}

func catchUp(ctx context.Context, index *letters.Index) *letters.Snapshot {
	ctx, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	return index.CatchUp(ctx)
}

// findConsumer returns a topic and the settings. It fails unless the topic has the consumer.
func (s *Service) findConsumer(ctx context.Context, topic, consumer string) (store.Topic, *view, error) {
	t, v, err := s.find(ctx, topic)
	if err == nil && v.push(pushID{t.ID, consumer}) == nil { // a push creates its consumer again if that is lost
		_, err = s.consumers.Consumer(store.Peek(ctx), topic, consumer)
	}
	return t, v, err
}

// DeadLetters returns at most limit of a consumer's open letters, from a partition and an offset on. The caller
// adds the page token, and calls [store.Confirm] before it shows them.
func (s *Service) DeadLetters(ctx context.Context, topic, consumer string, partition int, offset int64, limit int) (openapi.DeadLetterList, error) {
	return s.DeadLettersOfKey(ctx, topic, consumer, "", partition, offset, limit)
}

// DeadLettersOfKey is like [Service.DeadLetters], but lists and counts only the letters with a record key; "": all.
func (s *Service) DeadLettersOfKey(ctx context.Context, topic, consumer, key string, partition int, offset int64, limit int) (openapi.DeadLetterList, error) {
	t, v, err := s.findConsumer(ctx, topic, consumer)
	if err != nil {
		return openapi.DeadLetterList{}, err
	}
	id := pushID{t.ID, consumer}
	box := s.readLetters(ctx, v, &t, consumer).Mailbox(letterOwner(&t, consumer), v.marks(id))
	list := openapi.DeadLetterList{DeadLetterTopic: orNil(box.Topic()), Complete: box.Complete(), Items: []openapi.DeadLetter{}}
	if box = box.OfKey(key); key == "" {
		list.Open = s.letters.countOpen(id, box)
	} else {
		list.Open, _ = box.Count()
	}
	var listed []*letters.Letter
	for l := range box.Open(letters.Position{Partition: partition, Offset: offset}) {
		if len(listed) == limit {
			break
		}
		listed = append(listed, l)
	}
	differing, originals := s.findDiffering(ctx, &t, listed), s.pages.Lookup(topic)
	queues := newResendQueues(v.push(id))
	for _, l := range listed {
		item := letterBody(l)
		item.ResendQueue = queues.add(l)
		if item.Differs = differing[l]; item.Differs {
			hideQuotes(&item, differsError)
		} else if box.RecordErased(l) || originals.Of(ctx, item.Partition, item.Offset) == pages.Erased {
			hideQuotes(&item, erasedError)
		}
		list.Items = append(list.Items, item)
	}
	return list, nil
}

func letterBody(l *letters.Letter) openapi.DeadLetter {
	return openapi.DeadLetter{
		Partition: l.Original.Partition, Offset: l.Original.Offset, At: formatTime(time.UnixMilli(l.AtMs)),
		Error: l.Error, ID: orNil(l.ID), Answer: orNil(l.Answer),
	}
}

// Dismiss closes open letters without sending them, and returns how many. The caller has checked the request, and
// calls [store.Confirm] before it shows the result.
func (s *Service) Dismiss(ctx context.Context, topic, consumer string, which openapi.DismissRequest) (dismissed int, err error) {
	t, v, err := s.findConsumer(ctx, topic, consumer)
	if err != nil {
		return 0, err
	}
	snapshot := s.readLetters(ctx, v, &t, consumer)
	err = s.markLetters(ctx, &t, consumer, snapshot, func(box letters.Mailbox) *letters.Marks {
		if which.All || which.Key != "" {
			box = box.OfKey(which.Key)
			if dismissed, _ = box.Count(); dismissed > 0 {
				return box.DismissAll()
			}
		} else if l, mark := box.Find(letters.Position{Partition: *which.Partition, Offset: *which.Offset}); l != nil && mark == letters.Open {
			dismissed = 1
			return box.Close(l, letters.Dismissed)
		}
		return nil
	})
	return dismissed, err
}

// markLetters stores the marks that change makes from a consumer's mailbox, unless they are nil.
func (s *Service) markLetters(
	ctx context.Context, t *store.Topic, consumer string, snapshot *letters.Snapshot, change func(letters.Mailbox) *letters.Marks,
) error {
	return s.changeMarks(ctx, t, consumer, func(v *view, id pushID) *letters.Marks {
		old := v.marks(id)
		box := snapshot.Mailbox(letterOwner(t, consumer), old)
		if box.Topic() != v.deadLetterTopic(id) { // it has changed meanwhile, and the marks may be those of the new one
			return nil
		}
		marks := change(box)
		if marks != nil {
			marks.Worker = old != nil && old.Worker && old.Topic == marks.Topic
		}
		return marks
	})
}

// changeMarks stores the marks that change returns, unless they are nil. On this server, nothing else changes
// the consumer's marks in between.
func (s *Service) changeMarks(ctx context.Context, t *store.Topic, consumer string, change func(*view, pushID) *letters.Marks) error {
	unlock, err := s.lock(ctx, t.Name, lettersPrefix+consumer)
	if err != nil {
		return err
	}
	defer unlock()
	v, err := s.view(ctx)
	if err != nil {
		return err
	}
	marks := change(v, pushID{t.ID, consumer})
	if marks == nil {
		return nil
	}
	value, err := json.Marshal(marks)
	if err != nil {
		return err
	}
	setting := store.Setting{Topic: t.Name, TopicID: t.ID, Name: lettersPrefix + consumer, Value: value}
	if store.CheckSetting(&setting) != nil {
		return store.Errorf(store.CodeTooLarge, "consumer %q has no room to record more resent or dismissed dead letters; "+
			"dismiss all of its letters at once, or trim the closed ones from the topic %q", consumer, marks.Topic)
	}
	return s.settings.PutSetting(ctx, setting)
}

// ForgetConsumer deletes the marks of a consumer that has been deleted.
func (s *Service) ForgetConsumer(ctx context.Context, topic, consumer string) error {
	if s.settings == nil {
		return nil
	}
	t, v, err := s.find(ctx, topic)
	if err != nil || v.marks(pushID{t.ID, consumer}) == nil {
		return err
	}
	return s.remove(ctx, &t, lettersPrefix+consumer)
}
