package webhook

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

// outcome says how a consumer has passed the story's record, of which it has no dead letter. It says delivered or handled
// only if nothing else can have let the consumer pass the record.
func (s *Service) outcome(ctx context.Context, st *story, c *storyConsumer, shown *openapi.StoryConsumer) string {
	id := pushID{st.topic.ID, c.name}
	switch handled, known := c.at.Handled(st.position.Offset); {
	case wasAccepted(shown.Attempt), st.view.resent(id)[st.position.Partition].Contains(st.position.Offset):
		return openapi.StoryOutcomeDelivered
	case !known:
		return openapi.StoryOutcomeUnknown
	case !handled:
		return openapi.StoryOutcomeSkipped
	case st.record == nil: // it may have been trimmed or erased first, and a consumer commits such offsets like any other
		return openapi.StoryOutcomeUnknown
	}
	periods, complete := st.possiblePeriods(id)
	passes := func(p period) bool { return p.matches(st.record) }
	switch {
	case !complete:
		return openapi.StoryOutcomeUnknown
	case !slices.ContainsFunc(periods, passes):
		return openapi.StoryOutcomeFiltered
	case slices.ContainsFunc(periods, func(p period) bool { return !passes(p) || s.mayMissLetter(ctx, st, id, &p) }):
		return openapi.StoryOutcomeUnknown
	case shown.Push:
		return openapi.StoryOutcomeDelivered
	}
	return openapi.StoryOutcomeHandled
}

// period is a time in which a consumer had the same rules.
type period struct {
	pushRules
	since         int64  // it began then or later (ms)
	letterTopicID string // of its dead-letter topic; "" if that is not known
}

// possiblePeriods returns the periods in which the consumer may have passed the record: the present one, and those that
// ended after the record arrived. complete is false if one of them has been forgotten.
func (st *story) possiblePeriods(id pushID) (periods []period, complete bool) {
	former := st.view.formerPushes(id)
	since := former.ForgottenUntil
	for _, r := range former.Pushes {
		periods = append(periods, period{pushRules: r, since: since})
		since = r.Until
	}
	present, p, marks := period{since: since}, st.view.push(id), st.view.marks(id)
	if p != nil {
		present.pushRules = rulesOf(&p.shown.Settings)
	}
	switch {
	case marks == nil || !marks.Worker || marks.Topic == present.DeadLetterTopic:
	case p == nil:
		present.DeadLetterTopic, present.letterTopicID = marks.Topic, marks.TopicID
	case !slices.ContainsFunc(periods, func(p period) bool { return p.DeadLetterTopic == marks.Topic }):
		// Release 0.8 did not note when a push took over from a worker. It was by the last change of the pause.
		until := time.Unix(0, st.view.pause(id).At).UnixMilli()
		periods = append(periods, period{pushRules: pushRules{Until: until, DeadLetterTopic: marks.Topic}})
	}
	periods = slices.DeleteFunc(periods, func(p period) bool { return !st.arrivedBy(time.UnixMilli(p.Until)) })
	return append(periods, present), former.ForgottenUntil == 0 || !st.arrivedBy(time.UnixMilli(former.ForgottenUntil))
}

// arrivedBy reports whether the record was there at a time.
func (st *story) arrivedBy(t time.Time) bool { return !st.arrival.After(t) }

// mayMissLetter reports whether the record may have got a dead letter in a period, although the story has found none.
func (s *Service) mayMissLetter(ctx context.Context, st *story, id pushID, p *period) bool {
	if p.DeadLetterTopic == "" {
		return false
	}
	dead := s.lettersOf(ctx, st, p.DeadLetterTopic)
	switch {
	case dead == nil, p.mayPrecede(&dead.Topic) && st.arrivedBy(dead.CreatedAt):
		return true
	case dead.Name != st.view.deadLetterTopic(id): // a story looks for letters only in the present topic
		return slices.ContainsFunc(dead.bounds, func(b store.Bounds) bool { return b.HighWatermark > 0 })
	}
	return dead.lostLetters()
}

// mayPrecede reports whether the period's letters may have gone to a deleted topic that had the name of this one.
func (p *period) mayPrecede(dead *store.Topic) bool {
	if p.letterTopicID != "" {
		return p.letterTopicID != dead.ID
	}
	return p.since < dead.CreatedAt.UnixMilli()
}

// letterTopic is what a story knows of a dead-letter topic.
type letterTopic struct {
	store.Topic
	bounds      []store.Bounds // by partition
	lostLetters func() bool    // calls [Service.lostLetters] once for all consumers
}

// lettersOf describes a dead-letter topic. It returns nil if that is missing or cannot be read.
func (s *Service) lettersOf(ctx context.Context, st *story, name string) *letterTopic {
	if dead, known := st.letterTopics[name]; known {
		return dead
	}
	ctx = store.Peek(ctx)
	t, err := s.engine.Topic(ctx, name)
	dead := &letterTopic{Topic: t, bounds: make([]store.Bounds, t.Partitions)}
	dead.lostLetters = sync.OnceValue(func() bool { return s.lostLetters(ctx, st, dead) })
	for n := 0; err == nil && n < t.Partitions; n++ {
		dead.bounds[n], err = s.engine.Bounds(ctx, store.Partition{Topic: name, Number: n})
	}
	if err != nil {
		dead = nil
	}
	st.letterTopics[name] = dead
	return dead
}

// lostLetters reports whether letters that may be newer than the record have been trimmed or erased from a topic, of
// which the story has a snapshot.
func (s *Service) lostLetters(ctx context.Context, st *story, dead *letterTopic) bool {
	for n, b := range dead.bounds {
		offset := b.Earliest
		if hole := st.snapshots[dead.Name].LastHole(n); b.Holes && hole >= b.Earliest { // Kafka's transactions leave holes too
			offset = hole
		} else if b.Earliest == 0 {
			continue
		}
		if at, err := s.reachedAt(ctx, store.Partition{Topic: dead.Name, Number: n}, offset); err != nil || st.arrivedBy(at) {
			return true
		}
	}
	return false
}

// reachedAt returns a time by which a partition had got all its records up to an offset, which is not trimmed.
func (s *Service) reachedAt(ctx context.Context, p store.Partition, offset int64) (time.Time, error) {
	partitions, ok := store.As[store.Partitions](s.engine)
	if !ok {
		return s.storeTime(), nil
	}
	first, err := partitions.Headers(ctx, p, offset, 1)
	if err != nil {
		return time.Time{}, err
	}
	if len(first) > 0 {
		return first[0].AppendedAt, nil
	}
	info, err := partitions.Partition(ctx, p)
	if n := len(info.Segments); n > 0 && !s.clustered && info.Segments[n-1].BaseOffset == offset {
		return info.Segments[n-1].CreatedAt, err
	}
	return s.storeTime(), err
}
