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
	attemptsKept  = 200
	attemptsShown = 20
)

// worker is the running part of a push, with what this server has seen of it.
type worker struct {
	*push.Worker
	name     push.Name
	log      *slog.Logger
	metrics  *Metrics
	attempts recent[openapi.PushAttempt]
	stalled  stall

	// setting and pause are what it was last told. Service.syncing guards them.
	setting *pushSetting
	pause   pause

	mu      sync.Mutex
	because string // why it is paused
	failing bool   // an attempt has failed, and the push has not recovered since
}

func (s *Service) worker(id pushID) *worker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.workers[id]
}

// sync starts, changes and stops workers until they match the settings. It returns the view that it has followed,
// and an error if it has to be called again.
func (s *Service) sync(ctx context.Context) (*view, error) {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	v, err := s.view(ctx)
	if err != nil || s.closed || s.consumers == nil {
		return v, err
	}
	s.watchLetters(v)
	for id := range v.takeUnsynced() {
		if failed := s.syncWorker(ctx, v, id); failed != nil {
			v.syncAgain(id)
			err = cmp.Or(err, failed)
		}
	}
	return v, err
}

// syncWorker makes the worker of one push match its settings.
func (s *Service) syncWorker(ctx context.Context, v *view, id pushID) error {
	paused := v.pause(id) // first: a deletion removes it last, and a paused push must not run in between
	p, w := v.push(id), s.workers[id]
	if p == nil {
		s.dismiss(id, stopGrace)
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
		s.direct(id, p, paused, &t)
	} else if w != nil {
		w.Set(nil) // what it was told is out of date
	}
	return err
}

// dismiss closes the worker of a push, if it has one. Its requests under way may take until the grace is over.
func (s *Service) dismiss(id pushID, grace time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.workers[id]; w != nil {
		delete(s.workers, id)
		done := w.Close(grace)
		s.running.Go(func() { <-done })
	}
}

// direct tells the worker of a push what to do, and starts it if there is none.
func (s *Service) direct(id pushID, p *pushSetting, paused pause, t *store.Topic) {
	target, because := p.target, paused.because(t)
	if because != "" {
		target = nil
	}
	w := s.workers[id]
	if w == nil {
		w = s.startWorker(push.Name{Topic: t.Name, TopicID: t.ID, Consumer: id.consumer}, p.shown.Owner, target)
		s.mu.Lock()
		s.workers[id] = w
		s.mu.Unlock()
	} else {
		w.Set(target)
	}
	w.setting, w.pause = p, paused
	w.mu.Lock()
	defer w.mu.Unlock()
	w.because = because
}

func (s *Service) startWorker(name push.Name, owner string, target *push.Target) *worker {
	w := &worker{name: name, metrics: s.o.Metrics, log: s.o.Logger.With(slog.String("topic", name.Topic), slog.String("consumer", name.Consumer))}
	w.attempts.keep = attemptsKept
	log := &engineLog{Name: name, engine: s.engine, consumers: s.consumers, pages: s.pages, clustered: s.clustered}
	log.owner.Store(&owner)
	w.Worker = push.Start(push.Options{
		Name: name, Log: log, Client: s.client, Gate: s.gate, Member: s.member,
		// Other programs cannot commit any more. On a single server, a push's own lease is left from a crash.
		Evict: func(holder string) bool { return !s.clustered || !strings.HasPrefix(holder, memberPrefix+"-") },
		OnAttempt: func(a *push.Attempt) {
			if w.attempted(a); a.GivenUp {
				s.letters.readSoon()
			}
		},
		OnError: func(err error) {
			if code := store.CodeOf(err); err == nil || code == store.CodeUnknownTopic || code == store.CodeDraining {
				w.stalled.clear()
			} else if w.stalled.add(s.o.Now(), detailOf(err)) {
				w.log.Warn("push cannot use its consumer", slog.Any("error", err))
			}
		},
		OnTrimmed: func(partition int, records int64) {
			if s.noteTrimmed(name, records) {
				w.log.Warn("records were deleted before they were pushed", slog.Int("partition", partition), slog.Int64("records", records))
			}
		},
	}, target)
	return w
}

// attempted records an attempt. It logs only when a push begins to fail and when no record fails any more.
func (w *worker) attempted(a *push.Attempt) {
	w.metrics.attempted(a)
	w.attempts.add(attemptBody(a))
	w.mu.Lock()
	was := w.failing
	is := !a.Delivered() || was && a.OthersFailing
	w.failing = is
	w.mu.Unlock()
	switch {
	case !was && is:
		w.log.Warn("push fails", slog.Int("partition", a.Partition), slog.Int64("offset", a.Offset), slog.String("reason", a.Result()))
	case was && !is:
		w.log.Info("push delivers again")
	}
}

func attemptBody(a *push.Attempt) openapi.PushAttempt {
	return openapi.PushAttempt{
		At: formatTime(a.At), ID: a.ID, Partition: a.Partition, Offset: a.Offset,
		Status: orNil(a.Status), Error: orNil(a.Error), Answer: orNil(a.Answer), DurationMs: a.Duration.Milliseconds(),
	}
}
