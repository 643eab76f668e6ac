package delivery

import (
	"cmp"
	"context"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

const (
	// scrapeReadBudget is how long a scrape looks for the oldest waiting records. The next one goes on where it has stopped.
	scrapeReadBudget = 3 * time.Second
	// consumerReadTimeout is one consumer's share of that. A read that hangs would otherwise hide the ages of all later consumers.
	consumerReadTimeout = scrapeReadBudget / 6
)

// resolveSettingsKey returns the id of a consumer's entry, and brings the roster up to date.
func (w *Watcher) resolveSettingsKey(ctx context.Context, st store.Engine, topic, consumer string) (settingsKey, error) {
	t, err := st.Topic(ctx, topic)
	if err == nil {
		err = w.settings.refresh(ctx, st)
	}
	return settingsKey{consumerName{topic, consumer}, t.ID}, err
}

// Describe notes in a consumer's summary what is known of its workers, and whether it is scheduled.
func (w *Watcher) Describe(ctx context.Context, c *openapi.ConsumerSummary) {
	var stored consumerSettings
	if st, _ := w.config.State(); st != nil {
		id, _ := w.resolveSettingsKey(ctx, st, c.Topic, c.Name) // if it fails, what this server knows must do
		stored, c.Scheduled = w.settings.get(id)
	}
	w.workers.withActivity(consumerName{c.Topic, c.Name}, func(p *workerActivity) {
		c.IdleWorkers, c.WorkerSeenAt = p.countIdleWorkers(w.config.Now()), codec.TimeOrNil(latest(p.lastSeen, stored.record.Until))
	})
}

// SetScheduled marks a consumer as scheduled, or removes the mark. The findings follow within a second or two.
func (w *Watcher) SetScheduled(ctx context.Context, st store.Engine, topic, consumer string, scheduled bool) error {
	id, err := w.resolveSettingsKey(ctx, st, topic, consumer)
	if err != nil {
		return err
	}
	defer w.outdated.Store(true)
	return w.settings.setScheduled(ctx, st, id, scheduled)
}

// Forget drops what is known of a deleted consumer, so that a new one of that name does not inherit its mark. What
// it cannot delete, the next look does.
func (w *Watcher) Forget(ctx context.Context, st store.Engine, topic, consumer string) {
	w.workers.forgetConsumer(consumerName{topic, consumer})
	w.Waiting.forgetConsumer(consumerName{topic, consumer})
	if id, err := w.resolveSettingsKey(ctx, st, topic, consumer); err == nil {
		_ = w.settings.remove(ctx, st, id)
	}
	w.outdated.Store(true)
}

// Export exports the metrics of each consumer. It leaves out what it cannot find out: an age that is too low would end an alert.
func (w *Watcher) Export(e status.Exporter) {
	st, err := w.config.State()
	if st == nil || problem.CodeOf(err) == store.CodeNotReady {
		return // the cluster or the bucket does not answer
	}
	left := scrapeReadBudget // listing the consumers of a cluster may take longer, and does not count
	peek := store.Peek(context.Background())
	_ = w.settings.refresh(peek, st)
	_ = forEachConsumer(peek, st, func(id settingsKey, c *store.Consumer) {
		labels := []string{"topic", c.Topic, "consumer", c.Name}
		e.Gauge("consumer_lag_records", "Records that a consumer has not committed yet.", totalLag(c), labels...)
		if _, scheduled := w.settings.get(id); scheduled {
			if push, _ := w.config.Push(peek, c.Topic, c.Name); push == nil || push.Paused { // a running push is always expected to deliver
				e.Gauge("consumer_scheduled", "1 for a consumer that is marked as scheduled and has no running push; absent for others.", 1, labels...)
			}
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(peek, min(left, consumerReadTimeout))
		defer cancel()
		oldest, err := w.Waiting.Since(ctx, st, c)
		if left -= time.Since(began); err == nil {
			now := w.config.Now()
			e.Seconds("consumer_oldest_waiting_seconds", "Time since the oldest record arrived that a consumer has not committed yet; 0 if there is none.",
				max(0, now.Sub(cmp.Or(oldest, now))), labels...)
		}
	})
}
