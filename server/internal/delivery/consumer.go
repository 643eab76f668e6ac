package delivery

import (
	"context"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/store"
)

// resolveSettingsKey returns a consumer's key in the settings cache, and refreshes the cache.
func (w *Watcher) resolveSettingsKey(
	ctx context.Context, st store.Engine, topic, consumer string,
) (settings.Key, error) {
	t, err := st.Topic(ctx, topic)
	id := settings.Key{Topic: topic, TopicID: t.ID, Consumer: consumer}
	if err != nil {
		return id, err
	}
	return id, w.settings.refresh(ctx)
}

// Describe fills in the IdleWorkers, WorkerSeenAt and Scheduled fields of a consumer's summary.
func (w *Watcher) Describe(ctx context.Context, c *openapi.ConsumerSummary) {
	var storedLastSeen time.Time
	if st, _ := w.config.State(); st != nil {
		// If the stored settings cannot be loaded, report only what this server has in memory.
		id, _ := w.resolveSettingsKey(ctx, st, c.Topic, c.Name)
		storedLastSeen, c.Scheduled = w.settings.workerLastSeen(id), w.settings.isScheduled(id)
	}

	w.workers.withWorkerActivity(consumerName{c.Topic, c.Name}, func(p *workerActivity) {
		c.IdleWorkers = p.countIdleWorkers(w.config.Now())
		c.WorkerSeenAt = codec.TimeOrNil(latestTime(p.lastSeen, storedLastSeen))
	})
}

// SetScheduled sets or clears a consumer's scheduled flag. A scheduled consumer, such as a nightly job, raises
// no alert for lagging between its runs. The status page reflects the change within a second or two.
func (w *Watcher) SetScheduled(ctx context.Context, st store.Engine, topic, consumer string, scheduled bool) error {
	id, err := w.resolveSettingsKey(ctx, st, topic, consumer)
	if err != nil {
		return err
	}
	defer w.outdated.Store(true)
	return w.settings.setScheduled(ctx, id, scheduled)
}

// Forget drops all state of a deleted consumer, so that a new consumer with the same name is not mistaken for a
// scheduled job. If the stored settings cannot be deleted now, the next periodic scan deletes them.
func (w *Watcher) Forget(ctx context.Context, st store.Engine, topic, consumer string) {
	w.workers.forgetConsumer(consumerName{topic, consumer})
	w.Waiting.forgetConsumer(consumerName{topic, consumer})
	w.missed.forgetDeletedConsumers(func(id consumerName) bool { return id == consumerName{topic, consumer} })
	if id, err := w.resolveSettingsKey(ctx, st, topic, consumer); err == nil {
		_ = w.settings.remove(ctx, id)
	}
	w.outdated.Store(true)
}

// maxPauseBetweenClaims is how long a running worker may hold no lease between two claims.
const maxPauseBetweenClaims = 3 * time.Second

// LacksWorker reports whether no worker holds a partition of a consumer, is asking for records, or has just done so.
func (w *Watcher) LacksWorker(c *store.Consumer) bool {
	var lastActive time.Time
	for i := range c.Partitions {
		p := &c.Partitions[i]
		if p.Holder != "" {
			return false
		}
		lastActive = latestTime(lastActive, p.CommittedAt) // the worker may use another gateway
	}

	isClaiming := false
	w.workers.withWorkerActivity(consumerName{c.Topic, c.Name}, func(a *workerActivity) {
		isClaiming = len(a.claims) > 0
		lastActive = latestTime(lastActive, a.lastSeen)
	})
	return !isClaiming && w.config.Now().Sub(lastActive) > maxPauseBetweenClaims
}
