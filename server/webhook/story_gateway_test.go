package webhook_test

import (
	"context"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store"
)

// An undatedEngine does not know when its topics were created, like the engine for Kafka.
type undatedEngine struct{ *engine }

func (e undatedEngine) Topic(ctx context.Context, name string) (store.Topic, error) {
	t, err := e.engine.Topic(ctx, name)
	t.CreatedAt = time.Time{}
	return t, err
}

// wantUndatedOutcomes restarts the service on an undatedEngine, and expects the outcomes of the first records.
func (w *webhookEnv) wantUndatedOutcomes(want ...string) {
	w.t.Helper()
	w.advance(10 * time.Second)
	w.Close()
	w.Service = webhook.Start(undatedEngine{w.engine}, w.options)

	for offset, outcome := range want {
		if c := w.wantState(int64(offset), openapi.StoryPassed); c.Outcome != outcome {
			w.t.Errorf("offset %d has the outcome %s, want %s", offset, c.Outcome, outcome)
		}
	}
}

func TestGatewayNoticesANewDeadLetterTopicOfAPush(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.makeDeadLetters("refused")
		w.recreate("dead")
		w.wantUndatedOutcomes("unknown")

		w.putPush(oneAttemptPush)
		w.advance(time.Minute)
		w.append(0, "accepted")
		w.wantUndatedOutcomes("unknown", "delivered")
	})
}

func TestGatewayNoticesANewDeadLetterTopicOfAWorker(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.createTopic("failed", 1)
		w.makeWorkerDeadLetter("failed")
		w.recreate("failed")
		w.wantUndatedOutcomes("unknown")

		w.makeWorkerDeadLetter("failed")
		w.wantUndatedOutcomes("unknown")
	})
}

func TestGatewayKnowsOfDeliveriesWhileTheDeadLetterTopicStays(t *testing.T) {
	withWebhookEnv(t, 1, func(w *webhookEnv) {
		w.createTopic("dead", 1)
		w.putPush(oneAttemptPush)
		w.appendKeyedByInitial("accepted")
		w.wantUndatedOutcomes("delivered")

		filtered := oneAttemptPush
		filtered.Filter = onlyKeys("a")
		w.putPush(filtered)
		w.wantUndatedOutcomes("delivered")
	})
}
