package webhook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/store"
)

const (
	// watchEvery is how often the dead-letter topics are read. A push's new letter brings that forward to watchSoonest.
	watchEvery   = 5 * time.Second
	watchSoonest = 500 * time.Millisecond
	// watchTurn is how long one topic is read at a time, because requests for its letters wait meanwhile.
	watchTurn = 2 * time.Second
	// incompleteAfter is how long letters may be unread without a finding, as after a start.
	incompleteAfter = 30 * time.Second
)

// letterWatch keeps an index of each dead-letter topic, and knows whose letters they are.
type letterWatch struct {
	source *letters.Source
	hurry  chan struct{} // there is something to read

	mu       sync.Mutex
	running  bool
	indexes  map[string]*letters.Index // by the name of the dead-letter topic
	watching map[pushID]*watchedConsumer
}

// watchedConsumer is a consumer that has a dead-letter topic. letterWatch.mu guards it.
type watchedConsumer struct {
	owner letters.Owner
	// Counting takes milliseconds if there are many letters, so it is repeated only for another mailbox.
	counted letters.Mailbox
	open    int
	sinceMs int64
}

func (c *watchedConsumer) count(box letters.Mailbox) {
	if box != c.counted {
		c.counted = box
		c.open, c.sinceMs = box.Count()
	}
}

func newLetterWatch(engine store.Engine, memory int64) *letterWatch {
	return &letterWatch{
		source: letters.NewSource(engine, memory), hurry: make(chan struct{}, 1), indexes: map[string]*letters.Index{},
	}
}

// existingIndex returns the index of a dead-letter topic; nil if it has none yet.
func (w *letterWatch) existingIndex(topic string) *letters.Index {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.indexes[topic]
}

// letterIndex returns the index of a consumer's dead-letter topic. The memory of a new index counts for the owner of
// that consumer, and not for whoever is the first to ask for its letters.
func (s *Service) letterIndex(ctx context.Context, topic, consumer, deadLetterTopic string) *letters.Index {
	w := s.letters
	if index := w.existingIndex(deadLetterTopic); index != nil {
		return index
	}
	c, _ := s.consumers.Consumer(store.Peek(ctx), topic, consumer) // a consumer that is lost has no owner
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.indexes[deadLetterTopic] == nil {
		w.indexes[deadLetterTopic] = w.source.NewIndex(deadLetterTopic, c.Owner)
	}
	return w.indexes[deadLetterTopic]
}

// countOpen returns the number of open letters in a consumer's mailbox, without counting them again for each page
// of their list.
func (w *letterWatch) countOpen(id pushID, box letters.Mailbox) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := cmp.Or(w.watching[id], &watchedConsumer{})
	c.count(box)
	return c.open
}

func (w *letterWatch) readSoon() {
	select {
	case w.hurry <- struct{}{}:
	default:
	}
}

func (v *view) mayHaveLetters() bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return len(v.pushes)+len(v.letters) > 0
}

// watchLetters starts to read the dead-letter topics in the background, unless that is under way or needless.
func (s *Service) watchLetters(v *view) {
	w := s.letters
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running || !v.mayHaveLetters() {
		return
	}
	w.running = true
	s.running.Go(func() {
		for s.readAllLetters(s.alive) {
			select {
			case <-time.After(watchSoonest):
			case <-s.alive.Done():
			}
			select {
			case <-time.After(watchEvery - watchSoonest):
			case <-w.hurry:
			case <-s.alive.Done():
			}
		}
	})
}

// readAllLetters brings the indexes up to date, and reports whether the watch goes on.
func (s *Service) readAllLetters(ctx context.Context) bool {
	v, err := s.view(ctx)
	if err != nil || ctx.Err() != nil {
		return ctx.Err() == nil && store.CodeOf(err) != store.CodeDraining
	}
	if !s.letters.closeUnused(v) {
		return false
	}
	consumers, needed := v.consumersWithLetters()
	s.findOwners(ctx, consumers)
	for dead, id := range needed {
		turn, cancel := context.WithTimeout(ctx, watchTurn)
		if _, why := s.letterIndex(turn, consumers[id], id.consumer, dead).CatchUp(turn).Unread(); errors.Is(why, context.DeadlineExceeded) {
			s.letters.readSoon()
		}
		cancel()
	}
	return true
}

// consumersWithLetters returns the name of the topic of each consumer that has a dead-letter topic, and for each
// dead-letter topic one consumer that uses it.
func (v *view) consumersWithLetters() (consumers map[pushID]string, deadLetterTopics map[string]pushID) {
	consumers, deadLetterTopics = map[pushID]string{}, map[string]pushID{}
	v.mu.RLock()
	for id, p := range v.pushes {
		consumers[id] = p.stored.Topic
	}
	for id, setting := range v.letters {
		consumers[id] = setting.topic
	}
	v.mu.RUnlock()
	for id := range consumers {
		if dead := v.deadLetterTopic(id); dead != "" {
			deadLetterTopics[dead] = id
		} else {
			delete(consumers, id)
		}
	}
	return consumers, deadLetterTopics
}

// closeUnused closes the indexes that no consumer needs, and reports whether the watch goes on. It does not if
// there is nothing to watch, so that such a server need not be closed.
func (w *letterWatch) closeUnused(v *view) (goOn bool) {
	var unused []*letters.Index
	w.mu.Lock()
	_, needed := v.consumersWithLetters() // under the lock, or a request could add an index that it lacks
	for topic, index := range w.indexes {
		if _, used := needed[topic]; !used {
			unused = append(unused, index)
			delete(w.indexes, topic)
		}
	}
	goOn = v.mayHaveLetters()
	w.running = goOn
	w.mu.Unlock()
	for _, index := range unused {
		index.Close()
	}
	return goOn
}

// findOwners replaces the watched consumers with those that still exist.
func (s *Service) findOwners(ctx context.Context, consumers map[pushID]string) {
	ctx, cancel := context.WithTimeout(store.Peek(ctx), catchUpTime)
	defer cancel()
	s.letters.mu.Lock()
	before := s.letters.watching
	s.letters.mu.Unlock()
	now := map[pushID]*watchedConsumer{}
	for id, topic := range consumers {
		t, _, err := s.findConsumer(ctx, topic, id.consumer)
		switch code := store.CodeOf(err); {
		case code == store.CodeUnknownTopic, code == store.CodeUnknownConsumer, err == nil && t.ID != id.topicID:
		case before[id] != nil: // also while a cluster is away
			now[id] = before[id]
		case err == nil:
			now[id] = &watchedConsumer{owner: letterOwner(&t, id.consumer)}
		}
	}
	s.letters.mu.Lock()
	defer s.letters.mu.Unlock()
	s.letters.watching = now
}

// OpenLetters is the state of one consumer's dead letters.
type OpenLetters struct {
	Topic, Consumer string
	Open            int
	// Finding is nil if nothing needs attention.
	Finding *openapi.Finding
}

// OpenLetters describes each consumer that has a dead-letter topic, sorted by topic and name. It is fast enough to be
// called every second.
func (s *Service) OpenLetters(ctx context.Context) (all []OpenLetters) {
	if s.settings != nil {
		_, _ = s.view(ctx) // if it fails, the last one has to do
	}
	v, w := s.loaded, s.letters
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, c := range w.watching {
		index := w.indexes[v.deadLetterTopic(id)]
		if index == nil {
			continue
		}
		snapshot := index.Snapshot()
		c.count(snapshot.Mailbox(c.owner, v.marks(id)))
		all = append(all, OpenLetters{Topic: c.owner.Topic, Consumer: c.owner.Consumer, Open: c.open, Finding: c.finding(snapshot, v.push(id) != nil)})
	}
	slices.SortFunc(all, func(a, b OpenLetters) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Consumer, b.Consumer))
	})
	return all
}

// finding says what needs attention in a consumer's letters; nil if nothing does.
func (c *watchedConsumer) finding(snapshot *letters.Snapshot, pushed bool) *openapi.Finding {
	topic, consumer, dead := c.owner.Topic, c.owner.Consumer, c.counted.Topic()
	f := openapi.Finding{Level: status.LevelAttention, Code: status.CodeDeadLetters, Topic: topic, Consumer: consumer, Times: int64(c.open)}
	since, why := snapshot.Unread()
	full := errors.Is(why, letters.ErrTooMany) || errors.Is(why, letters.ErrNoMemory)
	incomplete := full || why != nil && time.Since(since) >= incompleteAfter
	switch {
	case c.open > 0:
		since = time.UnixMilli(c.sinceMs)
		f.Sentence = fmt.Sprintf("The consumer %s of %s has %s.", consumer, topic, counted(int64(c.open), "open dead letter", "open dead letters"))
		then := fmt.Sprintf("and retry the letters with the lines that the status page shows for this consumer. "+
			"Do not simply run the handler on %s, which may have the letters of other consumers too", dead)
		if pushed {
			then = "and run " + status.Command("push resend", "--all", topic, consumer)
		}
		f.Advice = fmt.Sprintf("%s shows why. Fix the handler, %s.", status.Command("dead-letters list", "", topic, consumer), then)
		if incomplete {
			f.Sentence += fmt.Sprintf(" There may be more, because not all of %s has been read.", dead)
		}
	case incomplete:
		f.Sentence = fmt.Sprintf("The consumer %s of %s may have open dead letters, because not all of %s has been read.", consumer, topic, dead)
		f.Advice = "The server keeps trying. Check that the topic can be read."
	default:
		return nil
	}
	if full {
		f.Advice = fmt.Sprintf("The server keeps the first %d letters of a topic, or as many as fit into this consumer's share of its memory. "+
			"Resend or dismiss those, and then trim them from %s with oncelog topic trim.", letters.MaxLetters, dead)
	}
	f.Since = formatTime(since)
	return &f
}
