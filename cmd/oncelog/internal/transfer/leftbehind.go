package transfer

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/inventory"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
)

// Survey is what a copy has left behind. Each line begins with its topic, if it has one.
type Survey struct {
	// Left has what the source has, and the target lacks.
	Left []string
	// Unseen says where the survey could not look.
	Unseen []string
	// Consumers says that the topics have consumers, whether or not Left names them.
	Consumers bool
}

// Survey finds out what the topics of the last plan have in the source besides their records. Call it after Run. An
// error does not end it, but becomes a line of the result, because the records have been copied all the same.
func (c *Copier) Survey(ctx context.Context) Survey {
	var s Survey
	limits, err := c.Source.Limits(ctx)
	if err != nil {
		s.Unseen = append(s.Unseen, fmt.Sprintf("sources, pushes and consumers: %v", err))
	}
	var hidden []string
	var looking sync.WaitGroup
	if c.allTopics {
		looking.Go(func() { hidden = c.hiddenTopics(ctx) })
	}
	topics, err := fanout.Map(ctx, c.topics, func(t topicPair) (surveyor, error) {
		s := surveyor{source: c.Source, target: c.Target, capabilities: limits.Capabilities}
		s.settings(&t)
		isAdmin := s.webhookSource(ctx, t.from.Name)
		s.consumers(ctx, &t, isAdmin)
		s.forbidden = !isAdmin
		return s, s.limited
	})
	var forbidden []string
	for i, t := range topics {
		s.Left, s.Unseen, s.Consumers = append(s.Left, t.Left...), append(s.Unseen, t.Unseen...), s.Consumers || t.Consumers
		if t.forbidden {
			forbidden = append(forbidden, c.topics[i].from.Name)
		}
	}
	if err != nil {
		s.Unseen = append(s.Unseen, fmt.Sprintf("some topics: %v", err))
	}
	if len(forbidden) > 0 {
		s.Unseen = append(s.Unseen, strings.Join(forbidden, ", ")+": sources, pushes, dead letters and other callers' consumers, "+
			"because the token may not look at them; it needs the scope admin")
	}
	looking.Wait()
	s.Unseen = append(s.Unseen, hidden...)
	return s
}

// hiddenTopics returns a line for [Survey.Unseen] unless the token sees all topics of the source.
func (c *Copier) hiddenTopics(ctx context.Context) []string {
	var all bool
	ask := func() (err error) { all, err = inventory.SeesAllTopics(ctx, c.Source); return err }
	switch err := fanout.All(ctx, ask); { // which waits if the survey has used up a quota
	case err != nil:
		return []string{fmt.Sprintf("whether the token sees all topics: %v", err)}
	case !all:
		return []string{"topics outside the token's prefixes, which it may not look at, and which were not copied"}
	}
	return nil
}

// surveyor makes the survey of one topic.
type surveyor struct {
	Survey
	source, target *producer.Client
	capabilities   []string // of the source
	forbidden      bool     // the token lacks the scope admin
	limited        error    // the refusal of a quota, after which the topic is surveyed again
}

func (s *surveyor) left(topic, format string, args ...any) {
	s.Left = append(s.Left, topic+": "+fmt.Sprintf(format, args...))
}

func (s *surveyor) failed(topic, what string, err error) {
	s.Unseen = append(s.Unseen, fmt.Sprintf("%s: %s: %v", topic, what, err))
	if errors.Is(err, producer.CodeRateLimited) {
		s.limited = err
	}
}

// settings names the settings that differ between a topic and its copy.
func (s *surveyor) settings(t *topicPair) {
	from, to := t.from.TopicSettings, t.to.TopicSettings
	if from.MaxProducers == store.DefaultConfig().MaxProducers && to.MaxProducers > from.MaxProducers {
		to.MaxProducers = from.MaxProducers // Kafka has no limit, which is no loss if nobody has set one
	}
	for f, v := range reflect.ValueOf(from).Fields() {
		if there := reflect.ValueOf(to).FieldByIndex(f.Index); !v.Equal(there) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			s.left(t.from.Name, "the setting %s=%#v; the copy has %#v", name, v.Interface(), there.Interface())
		}
	}
	if t.from.Partitions != t.to.Partitions {
		s.left(t.from.Name, "the setting partitions=%d; the copy has %d, so record keys go to other partitions", t.from.Partitions, t.to.Partitions)
	}
	if t.from.ClosedAt != "" && t.to.ClosedAt == "" {
		s.left(t.from.Name, "the topic is closed, and the copy is open")
	}
}

// webhookSource names the source of a topic. It reports whether the token has the scope admin, as far as that shows.
func (s *surveyor) webhookSource(ctx context.Context, topic string) (isAdmin bool) {
	if !slices.Contains(s.capabilities, "hooks") {
		return true
	}
	sources, err := inventory.Sources(ctx, s.source, topic)
	if errors.Is(err, producer.CodeForbidden) {
		return false
	} else if err != nil {
		s.failed(topic, "the source", err)
	}
	for i := range sources {
		s.left(topic, "the source (preset %s)", sources[i].Preset)
	}
	return true
}

// consumers names the pushes of a topic, and its consumers that the target lacks or that have work left. One that has
// finished must be named too: on the target, its workers would get all records again.
func (s *surveyor) consumers(ctx context.Context, t *topicPair, isAdmin bool) {
	topic := t.from.Name
	var there []openapi.ConsumerSummary
	var errThere error
	var asking sync.WaitGroup
	asking.Go(func() { there, errThere = inventory.Consumers(ctx, s.target, t.to.Name) })
	all, err := inventory.Consumers(ctx, s.source, topic)
	if asking.Wait(); err != nil {
		s.failed(topic, "the consumers", err)
	}
	if errThere != nil {
		s.failed(topic, "the consumers of the copy", errThere)
	}
	for i := range all {
		c := &all[i]
		if c.Name == consumerName(t.from, t.to) {
			if c.Lag > 0 {
				s.left(topic, "records that arrived during this run; run the command again")
			}
			continue
		}
		if s.Consumers = true; c.Push {
			s.left(topic, "the push %s", c.Name)
		} else if !slices.ContainsFunc(there, func(other openapi.ConsumerSummary) bool { return other.Name == c.Name }) {
			s.left(topic, "the consumer %s, which would get all records again from the copy", c.Name)
		}
		if c.Lag > 0 {
			s.left(topic, "the consumer %s has a lag of %d", c.Name, c.Lag)
		}
		if isAdmin && slices.Contains(s.capabilities, "dead-letters") {
			s.letters(ctx, topic, c.Name)
		}
	}
}

// letters names a consumer if it has open dead letters.
func (s *surveyor) letters(ctx context.Context, topic, consumer string) {
	list, err := s.source.DeadLetters(ctx, topic, consumer, producer.Page{Limit: 1})
	if err == nil && !list.Complete {
		err = errors.New("the server has not read all of them")
	}
	if err != nil {
		s.failed(topic, "the dead letters of the consumer "+consumer, err)
	}
	switch {
	case list.Open == 1:
		s.left(topic, "the consumer %s has 1 open dead letter", consumer)
	case list.Open > 1:
		s.left(topic, "the consumer %s has %d open dead letters", consumer, list.Open)
	}
}
