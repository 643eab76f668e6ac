package webhook

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
)

// memberPrefix begins the names under which servers claim partitions.
const memberPrefix = "push"

// How many of a push's last attempts are kept for stories, and how many of those its description has.
const (
	maxAttemptsKept  = 200
	maxAttemptsShown = 20
)

// pushWorker is the running part of a push, with what this server has seen of it.
type pushWorker struct {
	*push.Worker
	name           push.Name
	log            *slog.Logger
	metrics        *Metrics
	attempts       ringBuffer[openapi.PushAttempt]
	engineFailures engineFailureStreak

	// setting and pause are what it was last told. Service.syncing guards them.
	setting *pushSetting
	pause   pauseState

	mu          sync.Mutex
	pauseReason string // why it is paused
	failing     bool   // an attempt has failed, and the push has not recovered since
}

func (s *Service) getWorker(id consumerID) *pushWorker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.workers[id]
}

// reconcileWorkers starts, changes and stops workers until they match the settings. It returns the view that it has followed,
// and an error if it has to be called again.
func (s *Service) reconcileWorkers(ctx context.Context) (*settingsCache, error) {
	s.reconcileMu.Lock()
	defer s.reconcileMu.Unlock()
	cache, err := s.currentSettings(ctx)
	if err != nil || s.closed || s.consumers == nil {
		return cache, err
	}
	s.startDeadLetterWatcher(cache)
	for id := range cache.takeDirtyPushes() {
		if failed := s.reconcileWorker(ctx, cache, id); failed != nil {
			cache.markPushDirty(id)
			err = cmp.Or(err, failed)
		}
	}
	return cache, err
}

// reconcileWorker makes the worker of one push match its settings.
func (s *Service) reconcileWorker(ctx context.Context, cache *settingsCache, id consumerID) error {
	paused := cache.getPauseState(id) // first: a deletion removes it last, and a paused push must not run in between
	p, w := cache.getPush(id), s.workers[id]
	if p == nil {
		s.stopWorker(id, stopGracePeriod)
		return nil
	}
	if w != nil && w.setting == p && w.pause == paused {
		return nil
	}
	t, err := s.engine.Topic(ctx, p.stored.Topic)
	if err == nil && t.ID != id.topicID {
		err = store.UnknownTopic(t.Name) // deleted through another gateway, or not known here yet
	}
	if err == nil {
		s.startOrUpdateWorker(id, p, paused, &t)
	} else if w != nil {
		w.Set(nil) // what it was told is out of date
	}
	return err
}

// stopWorker closes the worker of a push, if it has one. Its requests under way may take until the grace is over.
func (s *Service) stopWorker(id consumerID, grace time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.workers[id]; w != nil {
		delete(s.workers, id)
		done := w.Close(grace)
		s.running.Go(func() { <-done })
	}
}

// startOrUpdateWorker tells the worker of a push what to do, and starts it if there is none.
func (s *Service) startOrUpdateWorker(id consumerID, p *pushSetting, paused pauseState, t *store.Topic) {
	target, pauseReason := p.target, paused.reason(t)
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
	w := &pushWorker{name: name, metrics: s.opts.Metrics, log: s.opts.Logger.With(slog.String("topic", name.Topic), slog.String("consumer", name.Consumer))}
	w.attempts.capacity = maxAttemptsKept
	log := &pushEngineAdapter{Name: name, engine: s.engine, consumers: s.consumers, pages: s.pages, clustered: s.clustered}
	log.owner.Store(&owner)
	w.Worker = push.Start(push.Options{
		Name: name, Log: log, Client: s.client, Gate: s.requestGate, Member: s.member,
		// Other programs cannot commit any more. On a single server, a push's own lease is left from a crash.
		Evict: func(holder string) bool { return !s.clustered || !strings.HasPrefix(holder, memberPrefix+"-") },
		OnAttempt: func(a *push.Attempt) {
			if w.recordAttempt(a); a.GivenUp {
				s.deadLetters.requestEarlyPoll()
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
				w.log.Warn("records were deleted before they were pushed", slog.Int("partition", partition), slog.Int64("records", records))
			}
		},
	}, target)
	return w
}

// recordAttempt records an attempt. It logs only when a push begins to fail and when no record fails any more.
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
		w.log.Warn("push fails", slog.Int("partition", a.Partition), slog.Int64("offset", a.Offset), slog.String("reason", a.Result()))
	case wasFailing && !isFailing:
		w.log.Info("push delivers again")
	}
}

func attemptToAPI(a *push.Attempt) openapi.PushAttempt {
	return openapi.PushAttempt{
		At: formatTime(a.At), ID: a.ID, Partition: a.Partition, Offset: a.Offset,
		Status: nilIfZero(a.Status), Error: nilIfZero(a.Error), Answer: nilIfZero(a.Answer), DurationMs: a.Duration.Milliseconds(),
	}
}
