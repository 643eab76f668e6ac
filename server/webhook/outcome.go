package webhook

import (
	"context"
	"slices"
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
	}
	rules, complete := st.possibleRules(id)
	passes := func(r pushRules) bool { return len(r.Filter) == 0 || st.record != nil && r.matches(st.record) }
	switch {
	case !complete:
		return openapi.StoryOutcomeUnknown
	case st.record != nil && !slices.ContainsFunc(rules, passes):
		return openapi.StoryOutcomeFiltered
	case slices.ContainsFunc(rules, func(r pushRules) bool { return !passes(r) }) || s.mayMissLetter(ctx, st, id, rules):
		return openapi.StoryOutcomeUnknown
	case shown.Push:
		return openapi.StoryOutcomeDelivered
	}
	return openapi.StoryOutcomeHandled
}

// possibleRules returns the rules of each push that may have passed the record: the present one, and those that ended
// after the record arrived. complete is false if one of them has been forgotten.
func (st *story) possibleRules(id pushID) (rules []pushRules, complete bool) {
	former := st.view.formerPushes(id)
	for _, r := range former.Pushes {
		if st.arrivedBy(time.UnixMilli(r.Until)) {
			rules = append(rules, r)
		}
	}
	if p := st.view.push(id); p != nil {
		rules = append(rules, rulesOf(&p.shown.Settings))
	} else {
		rules = append(rules, pushRules{}) // a worker gets every record
	}
	return rules, former.ForgottenUntil == 0 || !st.arrivedBy(time.UnixMilli(former.ForgottenUntil))
}

// arrivedBy reports whether the record may have been there at a time.
func (st *story) arrivedBy(t time.Time) bool { return !st.arrival.After(t) }

// mayMissLetter reports whether the record may have had a dead letter that the story does not find, because it has been
// trimmed or is in the topic of a former push.
func (s *Service) mayMissLetter(ctx context.Context, st *story, id pushID, rules []pushRules) bool {
	present := st.view.deadLetterTopic(id)
	if present != "" && s.lettersOf(ctx, st, present).trimmed {
		return true
	}
	return slices.ContainsFunc(rules, func(r pushRules) bool {
		return r.DeadLetterTopic != "" && r.DeadLetterTopic != present && s.lettersOf(ctx, st, r.DeadLetterTopic).used
	})
}

// letterTopic is what a story knows of a dead-letter topic. Both members are true if it cannot be read.
type letterTopic struct {
	used    bool // it has had letters
	trimmed bool // some that may be newer than the record are gone
}

func (s *Service) lettersOf(ctx context.Context, st *story, topic string) letterTopic {
	found, known := st.letterTopics[topic]
	if !known {
		var err error
		if found, err = s.examineLetters(store.Peek(ctx), st, topic); err != nil {
			found = letterTopic{used: true, trimmed: true}
		}
		st.letterTopics[topic] = found
	}
	return found
}

func (s *Service) examineLetters(ctx context.Context, st *story, topic string) (found letterTopic, err error) {
	t, err := s.engine.Topic(ctx, topic)
	for n := 0; err == nil && n < t.Partitions && !found.trimmed; n++ {
		p := store.Partition{Topic: topic, Number: n}
		var b store.Bounds
		if b, err = s.engine.Bounds(ctx, p); err == nil && b.Earliest > 0 {
			var before time.Time
			before, err = s.trimmedBefore(ctx, p, &b)
			found.trimmed = st.arrivedBy(before)
		}
		found.used = found.used || b.HighWatermark > 0
	}
	return found, err
}

// trimmedBefore returns a time by which all trimmed records of a partition had arrived.
func (s *Service) trimmedBefore(ctx context.Context, p store.Partition, b *store.Bounds) (time.Time, error) {
	partitions, ok := store.As[store.Partitions](s.engine)
	if !ok {
		return time.Now(), nil
	}
	first, err := partitions.Headers(ctx, p, b.Earliest, 1)
	if err != nil {
		return time.Time{}, err
	}
	if len(first) > 0 {
		return first[0].AppendedAt, nil
	}
	info, err := partitions.Partition(ctx, p)
	if n := len(info.Segments); n > 0 && !s.clustered && info.Segments[n-1].BaseOffset == b.Earliest {
		return info.Segments[n-1].CreatedAt, err
	}
	return time.Now(), err
}
