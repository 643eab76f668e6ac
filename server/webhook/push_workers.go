package webhook

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
)

// memberPrefix is the prefix of the consumer member name under which a server claims partitions for its push
// subscriptions.
const memberPrefix = "push"

// Each push subscription keeps its last maxAttemptsKept delivery attempts in memory for delivery traces.
// DescribePush returns the last maxAttemptsShown of them.
const (
	maxAttemptsKept  = 200
	maxAttemptsShown = 20
)

// A pushWorker is a running [push.Worker], together with the recent delivery attempts and failures that this
// server has observed for it.
type pushWorker struct {
	*push.Worker
	name           push.Name
	log            *slog.Logger
	metrics        *Metrics
	attempts       ringBuffer[openapi.PushAttempt]
	engineFailures storageFailureStreak

	// setting and pause are the configuration that was last applied to the worker. They are guarded by
	// Service.reconcileMu.
	setting *pushSetting
	pause   pauseState

	mu          sync.Mutex
	pauseReason string // empty if the push subscription is not paused
	failing     bool   // a delivery attempt has failed, and the push subscription has not recovered since
}

func (s *Service) getWorker(id consumerID) *pushWorker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.workers[id]
}

// reconcileWorkers starts, updates and stops push workers so that they match the stored settings. It returns
// the settings cache that it used, or nil if the settings could not be read. After an error, it must be called
// again.
func (s *Service) reconcileWorkers(ctx context.Context) (*settingsCache, error) {
	s.reconcileMu.Lock()
	defer s.reconcileMu.Unlock()

	cache, err := s.currentSettings(ctx)
	if err != nil || s.closed {
		return cache, err
	}

	s.startDeadLetterPolling()
	for id := range cache.takePushesToReconcile() {
		if failed := s.reconcileWorker(ctx, cache, id); failed != nil {
			cache.queuePushForReconcile(id)
			err = cmp.Or(err, failed)
		}
	}
	return cache, err
}

// reconcileWorker starts, updates or stops the worker of one push subscription to match its settings. The
// caller must hold s.reconcileMu.
func (s *Service) reconcileWorker(ctx context.Context, cache *settingsCache, id consumerID) error {
	// Read the pause state before the subscription's settings, because DeletePush deletes them in the opposite
	// order. Otherwise this code could see the settings without the pause state, and resume a paused
	// subscription that is being deleted.
	paused := cache.getPauseState(id)
	p := cache.getPush(id)
	w := s.workers[id]
	if p == nil {
		s.stopWorker(id, stopGracePeriod)
		return nil
	}
	if w != nil && w.setting == p && w.pause == paused {
		return nil
	}

	t, err := s.engine.Topic(ctx, p.stored.Topic)
	if err == nil && t.ID != id.topicID {
		// The topic was deleted and recreated through another server, so either the cached subscription or the
		// cached topic metadata is stale.
		err = store.UnknownTopic(t.Name)
	}
	if err != nil {
		if w != nil {
			w.Set(nil) // stop sending, because the worker's current settings are out of date
		}
		return err
	}

	s.startOrUpdateWorker(id, p, paused, &t)
	return nil
}

// stopWorker begins to shut down the worker of a push subscription, if there is one, and does not wait for it.
// In-flight requests get up to grace to finish. The caller must hold s.reconcileMu.
func (s *Service) stopWorker(id consumerID, grace time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.workers[id]; w != nil {
		delete(s.workers, id)
		done := w.Close(grace)
		s.running.Go(func() { <-done })
	}
}

// startOrUpdateWorker applies a push subscription's settings and pause state to its worker, and starts the
// worker if there is none. The caller must hold s.reconcileMu.
func (s *Service) startOrUpdateWorker(id consumerID, p *pushSetting, paused pauseState, t *store.Topic) {
	target := p.target
	pauseReason := paused.reason(t)
	if pauseReason != "" {
		target = nil
	}

	w := s.workers[id]
	if w == nil {
		w = s.startWorker(push.Name{Topic: t.Name, TopicID: t.ID, Consumer: id.consumer}, p.public.Owner, target)
		s.mu.Lock()
		s.workers[id] = w
		s.mu.Unlock()
	} else {
		w.Set(target)
	}

	w.setting, w.pause = p, paused
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pauseReason = pauseReason
}

func (s *Service) startWorker(name push.Name, owner string, target *push.Target) *pushWorker {
	w := &pushWorker{
		name:    name,
		metrics: s.opts.Metrics,
		log:     s.opts.Logger.With(slog.String("topic", name.Topic), slog.String("consumer", name.Consumer)),
	}
	w.attempts.capacity = maxAttemptsKept
	log := &pushEngineAdapter{Name: name, engine: s.engine, pages: s.pages, traits: s.traits}
	log.owner.Store(&owner)

	w.Worker = push.Start(push.Options{
		Name:   name,
		Log:    log,
		Client: s.client,
		Gate:   s.requestGate,
		Member: s.member,
		// Evict reports whether this worker may revoke holder's partition lease. When several servers share a
		// Kafka cluster, their webhook workers respect each other's leases. Any other lease would only delay
		// delivery. It was left by a crash or a failed claim, or by an API client that may no longer commit.
		Evict: func(holder string) bool {
			isOwn := strings.HasPrefix(holder, s.member+"-")
			return isOwn || !s.traits.SharedByServers || !strings.HasPrefix(holder, memberPrefix+"-")
		},
		EncryptResponse: func(response string) string { return s.opts.Key.encryptResponse(name.Topic, response) },
		OnAttempt: func(a *push.Attempt) {
			w.recordAttempt(a)
			if a.GivenUp {
				s.deadLetters.RequestEarlyPoll()
			}
		},
		OnError: func(err error) {
			if code := store.CodeOf(err); err == nil || code == store.CodeUnknownTopic || code == store.CodeDraining {
				w.engineFailures.clear()
			} else if w.engineFailures.recordFailure(s.opts.Now(), publicErrorDetail(err)) {
				w.log.Warn("push cannot use its consumer", slog.Any("error", err))
			}
		},
		OnTrimmed: func(partition int, records int64) {
			if s.reportTrimmedBeforeDelivery(name, records) {
				w.log.Warn("records were deleted before they were pushed",
					slog.Int("partition", partition), slog.Int64("records", records))
			}
		},
	}, target)
	return w
}

// recordAttempt adds a delivery attempt to the metrics and the attempt history. It logs only when the push
// subscription starts failing and when it has fully recovered.
func (w *pushWorker) recordAttempt(a *push.Attempt) {
	w.metrics.recordAttempt(a)
	w.attempts.add(attemptToAPI(a))

	w.mu.Lock()
	wasFailing := w.failing
	isFailing := !a.Delivered() || wasFailing && a.OthersFailing
	w.failing = isFailing
	w.mu.Unlock()

	switch {
	case !wasFailing && isFailing:
		w.log.Warn("push fails",
			slog.Int("partition", a.Partition), slog.Int64("offset", a.Offset), slog.String("reason", a.Result()))
	case wasFailing && !isFailing:
		w.log.Info("push delivers again")
	}
}

func attemptToAPI(a *push.Attempt) openapi.PushAttempt {
	return openapi.PushAttempt{
		At:         codec.FormatTime(a.At),
		ID:         a.ID,
		Partition:  a.Partition,
		Offset:     a.Offset,
		Status:     nilIfZero(a.Status),
		Error:      nilIfZero(a.Error),
		Answer:     nilIfZero(a.Answer),
		DurationMs: a.Duration.Milliseconds(),
	}
}
