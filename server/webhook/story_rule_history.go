package webhook

import (
	"context"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/server/webhook/internal/rules"
	"github.com/oncelog/oncelog/store"
)

func rulesOfPush(p *openapi.PushRequest, deadLetterTopicID string) rules.Rules {
	return rules.Rules{Filter: p.Filter, DeadLetterTopic: p.DeadLetterTopic, DeadLetterTopicID: deadLetterTopicID}
}

// currentRules returns a consumer's filter and dead-letter topic, and whether it has a push subscription.
func (c *settingsCache) currentRules(topicID, consumer string) (_ rules.Rules, hasPush bool) {
	id := consumerID{topicID, consumer}
	if p := c.getPush(id); p != nil {
		return rulesOfPush(&p.public.Settings, p.public.DeadLetterTopicID), true
	}
	return rules.Rules{DeadLetterTopic: c.deadLetterTopic(id)}, false
}

// currentStoreTime returns the current time on the store's clock, which may be ahead of the machine's. Use it for
// times that are compared with the append times of records.
func (s *Service) currentStoreTime() time.Time {
	ahead := status.ClockAhead(s.engine)
	return time.Now().Add(ahead)
}

// endRuleChange applies a push subscription's new settings to its worker, and then records that its previous
// filter and dead-letter topic are no longer in use. The caller must hold the subscription's setting lock. Errors
// are ignored, because they only make more delivery traces report an unknown outcome.
func (s *Service) endRuleChange(ctx context.Context, t *store.Topic, consumer string) {
	if _, err := s.reconcileWorkers(ctx); err == nil {
		_ = s.ruleHistory.EndChange(ctx, settings.KeyOf(t, consumer))
	}
}

// ForgetPast deletes a consumer's history of former push settings and resent offsets. Call it after the
// consumer has been deleted.
func (s *Service) ForgetPast(ctx context.Context, topic, consumer string) error {
	t, cache, err := s.findTopicAndSettings(ctx, topic)
	if err != nil {
		return err
	}

	if err := s.ruleHistory.Forget(ctx, settings.KeyOf(&t, consumer)); err != nil {
		return err
	}
	return cache.resent.Delete(ctx, settings.KeyOf(&t, consumer))
}
