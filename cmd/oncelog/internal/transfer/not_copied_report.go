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

// Survey is the report of what oncelog copy did not transfer, such as consumers, webhooks and topic settings. A
// line about a topic begins with the topic's name.
type Survey struct {
	// Left lists what exists on the source server but not on the target, one message per item.
	Left []string
	// Unseen lists what could not be checked, for example because a request failed or the token lacks
	// permission.
	Unseen []string
	// Consumers is true if any source topic has a consumer, apart from the one that tracks the copy's progress.
	Consumers bool
}

// Survey reports what the copied topics have on the source besides their records, such as consumers and
// webhooks, which are not copied. Call it after Run. Errors become lines in [Survey.Unseen] instead of failing
// the call, because the records have been copied regardless.
func (c *Copier) Survey(ctx context.Context) Survey {
	var s Survey
	limits, err := c.Source.Limits(ctx)
	if err != nil {
		s.Unseen = append(s.Unseen, fmt.Sprintf("sources, pushes and consumers: %v", c.sourceError(err)))
	}

	var hidden []string
	var names Survey
	var looking sync.WaitGroup
	looking.Go(func() { names = c.surveyNamedProducers(ctx) })
	if c.allTopics {
		looking.Go(func() { hidden = c.inaccessibleTopicsWarning(ctx) })
	}

	topics, err := fanout.Map(ctx, c.topics, func(t sourceAndTargetTopic) (topicComparer, error) {
		s := topicComparer{copier: c, capabilities: limits.Capabilities}
		s.compareSettings(&t)
		isAdmin := s.reportUncopiedWebhook(ctx, t.from.Name)
		s.compareConsumers(ctx, &t, isAdmin)
		s.forbidden = !isAdmin
		return s, s.rateLimitErr
	})

	var forbidden []string
	for i, t := range topics {
		s.Left = append(s.Left, t.Left...)
		s.Unseen = append(s.Unseen, t.Unseen...)
		s.Consumers = s.Consumers || t.Consumers
		if t.forbidden {
			forbidden = append(forbidden, c.topics[i].from.Name)
		}
	}
	if err != nil {
		s.Unseen = append(s.Unseen, fmt.Sprintf("some topics: %v", err))
	}
	if len(forbidden) > 0 {
		s.Unseen = append(s.Unseen, strings.Join(forbidden, ", ")+
			": sources, pushes, dead letters and other callers' consumers, "+
			"because the token may not look at them; it needs the scope admin")
	}

	looking.Wait()
	s.Left = append(s.Left, names.Left...)
	s.Unseen = slices.Concat(s.Unseen, names.Unseen, hidden)
	return s
}

// inaccessibleTopicsWarning returns a warning line if the token may be unable to see some of the source's topics, and
// nil if it sees them all.
func (c *Copier) inaccessibleTopicsWarning(ctx context.Context) []string {
	var all bool
	ask := func() (err error) { all, err = inventory.SeesAllTopics(ctx, c.Source); return err }
	// fanout.All is used for this single request because it retries rate-limit errors, which the concurrent
	// checks of the topics may cause.
	switch err := fanout.All(ctx, ask); {
	case err != nil:
		return []string{fmt.Sprintf("whether the token sees all topics: %v", c.sourceError(err))}
	case !all:
		return []string{"topics outside the token's prefixes, which it may not look at, and which were not copied"}
	}
	return nil
}

// topicComparer compares one source topic with its copy on the target, and collects messages about what was not
// copied.
type topicComparer struct {
	Survey
	copier       *Copier
	capabilities []string // optional API features that the source server supports
	forbidden    bool     // the token lacks the admin scope on the source server
	rateLimitErr error    // a rate-limit error, if one occurred; it makes fanout.Map retry this topic
}

func (tc *topicComparer) reportNotCopied(topic, format string, args ...any) {
	tc.Left = append(tc.Left, topic+": "+fmt.Sprintf(format, args...))
}

func (tc *topicComparer) reportCheckFailed(topic, what string, err error) {
	tc.Unseen = append(tc.Unseen, fmt.Sprintf("%s: %s: %v", topic, what, err))
	if errors.Is(err, producer.CodeRateLimited) {
		tc.rateLimitErr = err
	}
}

// compareSettings reports the settings that differ between a source topic and its copy.
func (tc *topicComparer) compareSettings(t *sourceAndTargetTopic) {
	from, to := t.from.TopicSettings, t.to.TopicSettings
	if from.MaxProducers == store.DefaultConfig().MaxProducers && to.MaxProducers > from.MaxProducers {
		// Ignore a higher producer limit on the target if the source only had the default. A Kafka-backed
		// target has no such limit, so every topic would otherwise be reported as different.
		to.MaxProducers = from.MaxProducers
	}

	for f, v := range reflect.ValueOf(from).Fields() {
		if there := reflect.ValueOf(to).FieldByIndex(f.Index); !v.Equal(there) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			tc.reportNotCopied(t.from.Name, "the setting %s=%#v; the copy has %#v",
				name, v.Interface(), there.Interface())
		}
	}

	if t.from.Partitions != t.to.Partitions {
		tc.reportNotCopied(t.from.Name,
			"the setting partitions=%d; the copy has %d, so record keys go to other partitions",
			t.from.Partitions, t.to.Partitions)
	}
	if t.from.ClosedAt != "" && t.to.ClosedAt == "" {
		tc.reportNotCopied(t.from.Name, "the topic is closed, and the copy is open")
	}
}

// reportUncopiedWebhook reports the topic's inbound webhook, if it has one, as not copied. It returns false if
// the request was rejected because the token lacks the admin scope, and true otherwise.
func (tc *topicComparer) reportUncopiedWebhook(ctx context.Context, topic string) (authorized bool) {
	if !slices.Contains(tc.capabilities, "hooks") {
		return true
	}

	sources, err := inventory.Sources(ctx, tc.copier.Source, openapi.Topic{Name: topic})
	if errors.Is(err, producer.CodeForbidden) {
		return false
	} else if err != nil {
		tc.reportCheckFailed(topic, "the source", tc.copier.sourceError(err))
	}

	for i := range sources {
		tc.reportNotCopied(topic, "the source (preset %s)", sources[i].Preset)
	}
	return true
}

// compareConsumers reports a topic's pushes (outbound webhooks), and the consumers that are missing on the
// target, have lag, or have unresolved dead letters. A missing consumer is reported even if it has caught up,
// because its workers would receive all records again from the target.
func (tc *topicComparer) compareConsumers(ctx context.Context, t *sourceAndTargetTopic, isAdmin bool) {
	topic := t.from.Name
	var onTarget []openapi.ConsumerSummary
	var targetErr error
	var asking sync.WaitGroup
	asking.Go(func() { onTarget, targetErr = inventory.Consumers(ctx, tc.copier.Target, t.to.Name) })
	all, err := inventory.Consumers(ctx, tc.copier.Source, topic)
	asking.Wait()
	if err != nil {
		tc.reportCheckFailed(topic, "the consumers", tc.copier.sourceError(err))
	}
	if targetErr != nil {
		tc.reportCheckFailed(topic, "the consumers of the copy", tc.copier.targetError(targetErr))
	}

	for i := range all {
		c := &all[i]
		if c.Name == progressConsumerName(t.from, t.to) {
			if c.Lag > 0 {
				tc.reportNotCopied(topic, "records that arrived during this run; run the command again")
			}
			continue
		}

		tc.Consumers = true
		hasSameName := func(other openapi.ConsumerSummary) bool { return other.Name == c.Name }
		if c.Push {
			tc.reportNotCopied(topic, "the push %s", c.Name)
		} else if !slices.ContainsFunc(onTarget, hasSameName) {
			tc.reportNotCopied(topic, "the consumer %s, which would get all records again from the copy", c.Name)
		}
		if c.Lag > 0 {
			tc.reportNotCopied(topic, "the consumer %s has a lag of %d", c.Name, c.Lag)
		}
		if isAdmin && slices.Contains(tc.capabilities, "dead-letters") {
			tc.reportUnresolvedDeadLetters(ctx, topic, c.Name)
		}
	}
}

// reportUnresolvedDeadLetters adds a line to the report if the consumer has unresolved dead letters on the source.
func (tc *topicComparer) reportUnresolvedDeadLetters(ctx context.Context, topic, consumer string) {
	list, err := tc.copier.Source.DeadLetters(ctx, topic, consumer, producer.DeadLetterQuery{Page: producer.Page{Limit: 1}})
	if err == nil && !list.Complete {
		err = errors.New("the server has not read all of them")
	}
	if err != nil {
		tc.reportCheckFailed(topic, "the dead letters of the consumer "+consumer, tc.copier.sourceError(err))
	}

	switch {
	case list.Open == 1:
		tc.reportNotCopied(topic, "the consumer %s has 1 open dead letter", consumer)
	case list.Open > 1:
		tc.reportNotCopied(topic, "the consumer %s has %d open dead letters", consumer, list.Open)
	}
}
