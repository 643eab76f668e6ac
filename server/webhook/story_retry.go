package webhook

import (
	"context"

	"github.com/oncelog/oncelog/server/webhook/internal/letters"
)

// findRetryTopic returns the topic to which a retry has copied a resent dead letter's record, or "" if that is unknown.
func (s *Service) findRetryTopic(
	ctx context.Context, view letters.ConsumerView, letter *letters.DeadLetter, isPush bool,
) string {
	topics := view.RetryTopics()
	if len(topics) == 1 && !isPush { // a push that was once a worker may have resent the record itself
		return topics[0]
	}

	// Otherwise only the idempotency key of the copy shows which topic has it. A gateway cannot look it up.
	for _, topic := range topics {
		if _, _, err := s.engine.Key(ctx, retryPrincipal, topic, view.Identity(letter)); err == nil {
			return topic
		}
	}
	return ""
}
