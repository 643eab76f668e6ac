package delivery

import (
	"cmp"
	"context"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

const (
	// scrapeReadBudget is the total time that a metrics scrape may spend finding each consumer's oldest
	// unprocessed record. Results are cached, so the next scrape continues where this one stopped.
	scrapeReadBudget = 3 * time.Second
	// consumerReadTimeout limits how long a metrics scrape looks for one consumer's oldest unprocessed record.
	// Without it, one hanging read would use up scrapeReadBudget and leave all later consumers without that
	// metric.
	consumerReadTimeout = scrapeReadBudget / 6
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
	var stored consumerSettings
	if st, _ := w.config.State(); st != nil {
		// If the stored settings cannot be loaded, report only what this server has in memory.
		id, _ := w.resolveSettingsKey(ctx, st, c.Topic, c.Name)
		stored, c.Scheduled = w.settings.get(id)
	}

	w.workers.withWorkerActivity(consumerName{c.Topic, c.Name}, func(p *workerActivity) {
		c.IdleWorkers = p.countIdleWorkers(w.config.Now())
		c.WorkerSeenAt = codec.TimeOrNil(latestTime(p.lastSeen, stored.lastSeen.Until))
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
	return w.settings.setScheduledJobFlag(ctx, id, scheduled)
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

// Export exports the lag metrics of each consumer. If it cannot determine the age of the oldest unprocessed
// record, it omits that metric, because too low a value would wrongly resolve a Prometheus alert.
func (w *Watcher) Export(e status.Exporter) {
	st, err := w.config.State()
	if st == nil || problem.CodeOf(err) == store.CodeNotReady {
		return // The store is not open yet, or Kafka or the bucket is unreachable.
	}

	// Only the search for unprocessed records counts against the scrape's time budget. Just listing the
	// consumers of a Kafka cluster can take longer than the whole budget.
	left := scrapeReadBudget
	peek := store.Peek(context.Background())
	_ = w.settings.refresh(peek)
	_ = forEachConsumer(peek, st, func(id settings.Key, c *store.Consumer) {
		labels := []string{"topic", c.Topic, "consumer", c.Name}
		e.Gauge("consumer_lag_records", "Records that a consumer has not committed yet.", totalLag(c), labels...)
		if _, scheduled := w.settings.get(id); scheduled {
			// This gauge lets alert rules ignore the lag of scheduled jobs. Omit it for a consumer that is
			// delivering to a webhook, because webhook delivery runs continuously and should never lag.
			if push, _ := w.config.Push(peek, c.Topic, c.Name); push == nil || push.Paused {
				e.Gauge("consumer_scheduled",
					"1 for a consumer that is marked as scheduled and has no running push; absent for others.",
					1, labels...)
			}
		}

		began := time.Now()
		ctx, cancel := context.WithTimeout(peek, min(left, consumerReadTimeout))
		defer cancel()
		oldest, err := w.Waiting.Since(ctx, st, c)
		left -= time.Since(began)
		if err == nil {
			now := w.config.Now()
			e.Seconds("consumer_oldest_waiting_seconds",
				"Age of the oldest record that a consumer has not committed yet; 0 if there is none.",
				max(0, now.Sub(cmp.Or(oldest, now))), labels...)
		}
	})
}
