package webhook

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

// While no server is ready, nothing counts the webhooks that are turned away, and some senders never try again. So a
// ready server keeps writing down the time, and the next one to become ready learns from it which period to redeliver.

const (
	heartbeatInterval = time.Minute
	// readinessCheckInterval is how often the engine is asked whether it is ready. A full disk or a bucket that is away is an outage too.
	readinessCheckInterval = time.Second
	// heartbeatWriteTimeout limits how long a start, a stop or a request waits for the time to be written.
	heartbeatWriteTimeout = 2 * time.Second
	maxOutages            = 10
	// shortOutageThreshold is the length below which senders that retry deliver everything by themselves.
	shortOutageThreshold = 5 * time.Minute
	// outageFindingRetention is how long after its end an outage is a finding.
	outageFindingRetention = 24 * time.Hour
)

// heartbeatSetting is the value of the setting alive. Times are in milliseconds since 1970.
type heartbeatSetting struct {
	At      int64    `json:"at"`
	Outages []outage `json:"outages,omitempty"` // newest first
}

// outage is a period in which no server was ready, or several such periods that were merged to keep the list short.
type outage struct {
	From   int64 `json:"from"`
	To     int64 `json:"to"`
	Merged bool  `json:"merged,omitempty"`
	// AllShort says that each of the merged periods was short, however long the time from the first to the last is.
	AllShort bool `json:"allShort,omitempty"`
}

// isShort reports whether senders that retry have ridden the outage out.
func (o outage) isShort() bool {
	return o.AllShort || o.To-o.From < shortOutageThreshold.Milliseconds()
}

// prependOutage returns a list with a new outage in front. If the list is full, it forgets the oldest outage only if that is
// no longer a finding, and otherwise merges two. So a server that restarts in a loop cannot push an outage out of the
// list before anybody has seen it.
func prependOutage(list []outage, newest outage) []outage {
	list = slices.Concat([]outage{newest}, list)
	if len(list) <= maxOutages {
		return list
	}
	if newest.To-list[maxOutages].To > outageFindingRetention.Milliseconds() {
		return list[:maxOutages]
	}
	// Merge the neighbours that are closest together, but if possible not a short outage with a long one: that would
	// extend the period which the senders that retry have to redeliver.
	cost := func(i int) int64 {
		between := list[i].From - list[i+1].To
		if list[i].isShort() != list[i+1].isShort() {
			return between + outageFindingRetention.Milliseconds()
		}
		return between
	}
	at := 1 // the newest stays exact
	for i := 2; i < maxOutages; i++ {
		if cost(i) <= cost(at) {
			at = i
		}
	}
	newer, older := list[at], list[at+1]
	merged := outage{From: min(older.From, newer.From), To: max(older.To, newer.To), Merged: true, AllShort: older.isShort() && newer.isShort()}
	return slices.Replace(list, at, at+2, merged)
}

// outageTracker is what a service knows of outages. The lock of the name alive guards the members that are not atomic.
type outageTracker struct {
	tracking atomic.Bool
	// wasDown means that no server was ready for some time since the last write.
	wasDown atomic.Bool
	// durable is the newest value that is known to be stored. One whose write has failed may be stored too, but is no
	// proof that the server was ready then.
	durable             atomic.Pointer[heartbeatSetting]
	topicID             string // that has it
	writesStarted       atomic.Int64
	lastSuccessfulWrite int64 // the value of writes with which the last successful one began
}

// senderRetries reports whether the sender tries again for at least shortOutage.
func (src *Source) senderRetries() bool {
	return slices.Contains([]string{"stripe", "shopify", "slack"}, src.public.Preset)
}

// TrackOutages notes the period in which no server was ready, and keeps track from now on. Call it once, as soon as
// webhooks are taken in. It does nothing on a cluster, where other gateways may have been ready.
func (s *Service) TrackOutages() {
	if s.settings == nil || s.clustered {
		return
	}
	s.outages.wasDown.Store(true)
	s.outages.tracking.Store(true)
	s.heartbeatTick()
}

// BeginOutage notes that the server is about to refuse webhooks for good. Later calls do nothing.
func (s *Service) BeginOutage() {
	s.writeHeartbeat(context.Background(), true)
	s.outages.tracking.Store(false)
}

// heartbeatTick uses a timer instead of a goroutine, because a service without pushes need not be closed.
func (s *Service) heartbeatTick() {
	if s.lifetime.Err() != nil || !s.outages.tracking.Load() || store.CodeOf(s.engine.Ready()) == store.CodeDraining {
		return
	}
	s.writeHeartbeat(s.lifetime, false)
	time.AfterFunc(readinessCheckInterval, s.heartbeatTick)
}

// writeHeartbeat writes the time if that is due or forced. If it fails, the next check tries again.
func (s *Service) writeHeartbeat(ctx context.Context, force bool) {
	t := &s.outages
	if !t.tracking.Load() {
		return
	}
	if s.engine.Ready() != nil {
		t.wasDown.Store(true)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, heartbeatWriteTimeout)
	defer cancel()
	before := t.writesStarted.Load()
	unlock, err := s.lockSetting(ctx, "", heartbeatSettingName)
	if err != nil {
		return
	}
	defer unlock()
	// Sources that are set at once share a write: any that has begun since this call will do.
	if err := s.writeHeartbeatLocked(ctx, force && t.lastSuccessfulWrite <= before); err != nil && t.tracking.Load() {
		s.opts.Logger.DebugContext(ctx, "the time from which an outage would count cannot be written", slog.Any("error", err))
	}
}

func (s *Service) writeHeartbeatLocked(ctx context.Context, force bool) error {
	t := &s.outages
	cache, err := s.currentSettings(ctx)
	if err != nil || !t.tracking.Load() {
		return err
	}
	if t.durable.Load() == nil {
		t.durable.Store(new(cache.latestHeartbeat()))
	}
	last, now := t.durable.Load(), s.opts.Now().UnixMilli()
	// This comes first, because the last sign of life is the only record of when a locked source has worked.
	if err := s.persistSourceLockouts(ctx, cache, last.At, now); err != nil {
		return err
	}
	first, wasDown := cache.firstSourceByTopicName(), t.wasDown.Swap(false)
	if first == nil { // nothing was turned away
		return nil
	}
	age := time.Duration(now-last.At).Abs() * time.Millisecond
	if !force && !wasDown && first.stored.TopicID == t.topicID && age < heartbeatInterval-2*readinessCheckInterval {
		return nil
	}
	next := heartbeatSetting{At: now, Outages: last.Outages}
	if wasDown && last.At != 0 {
		next.Outages = prependOutage(last.Outages, outage{From: min(last.At, now), To: now})
	}
	value, err := json.Marshal(next)
	write := t.writesStarted.Add(1)
	if err == nil {
		err = s.settings.PutSetting(ctx, store.Setting{Topic: first.stored.Topic, TopicID: first.stored.TopicID, Name: heartbeatSettingName, Value: value})
	}
	if err != nil {
		t.wasDown.CompareAndSwap(false, wasDown)
		return err
	}
	t.durable.Store(&next)
	t.topicID, t.lastSuccessfulWrite = first.stored.TopicID, write
	return nil
}

// listSourceOutages returns the last outages for the description of a topic's source; nil on a cluster.
func (s *Service) listSourceOutages(ctx context.Context, topicID string) *[]openapi.HookOutage {
	if s.clustered {
		return nil
	}
	s.writeHeartbeat(ctx, false) // somebody who asks right after a start must get the outage that has just ended
	list := []openapi.HookOutage{}
	if a := s.outages.durable.Load(); a != nil {
		for _, o := range s.cache.sourceOutages(topicID, a.Outages, s.opts.Now().UnixMilli()) {
			list = append(list, openapi.HookOutage{From: formatMillis(o.From), To: formatMillis(o.To)})
		}
	}
	return &list
}
