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

// While no server is ready, webhooks fail without being counted, and some senders never retry. A ready server
// therefore stores a heartbeat timestamp periodically. The next server to become ready reads the last
// heartbeat, and tells the operator for which period the senders should redeliver.

const (
	heartbeatInterval = time.Minute
	// readinessCheckInterval is how often the storage engine's readiness is polled. A full disk or an
	// unreachable bucket also counts as an outage, although the process keeps running.
	readinessCheckInterval = time.Second
	// heartbeatWriteTimeout limits how long startup, shutdown or a request waits for the heartbeat to be
	// stored.
	heartbeatWriteTimeout = 2 * time.Second
	maxOutages            = 10
	// shortOutageThreshold is the outage length below which senders that retry automatically are assumed to
	// lose no webhooks.
	shortOutageThreshold = 5 * time.Minute
	// outageFindingRetention is how long the status page shows an outage after it has ended.
	outageFindingRetention = 24 * time.Hour
)

// storedHeartbeat is the stored heartbeat: the last time a server was ready to accept webhooks, and the recent
// outages. Times are Unix milliseconds.
type storedHeartbeat struct {
	At      int64    `json:"at"`
	Outages []outage `json:"outages,omitempty"` // recent outages, newest first
}

// outage is a period in which no server was ready, or several such periods that were merged to keep the list short.
type outage struct {
	From   int64 `json:"from"`
	To     int64 `json:"to"`
	Merged bool  `json:"merged,omitempty"`
	// AllShort is true if every outage that was merged into this entry was shorter than shortOutageThreshold,
	// even if the merged period is longer.
	AllShort bool `json:"allShort,omitempty"`
}

// isShort reports whether the outage was short enough for a sender's automatic retries to cover it.
func (o outage) isShort() bool {
	return o.AllShort || o.To-o.From < shortOutageThreshold.Milliseconds()
}

// prependOutage returns a copy of list with a new outage at the front. If the list is full, it drops the oldest
// outage only if the status page no longer shows it, and otherwise merges two outages. This way, a
// crash-looping server cannot force an outage out of the list before an operator has seen it.
func prependOutage(list []outage, newest outage) []outage {
	list = slices.Concat([]outage{newest}, list)
	if len(list) <= maxOutages {
		return list
	}
	if newest.To-list[maxOutages].To > outageFindingRetention.Milliseconds() {
		return list[:maxOutages]
	}
	// Merge the two consecutive outages that are closest in time, but avoid merging a short outage with a long
	// one. Senders' automatic retries cover a short outage, and merging would needlessly add it to the period
	// that must be redelivered by hand.
	cost := func(i int) int64 {
		between := list[i].From - list[i+1].To
		if list[i].isShort() != list[i+1].isShort() {
			return between + outageFindingRetention.Milliseconds()
		}
		return between
	}
	at := 1 // start at 1, so that the newest outage is never merged
	for i := 2; i < maxOutages; i++ {
		if cost(i) <= cost(at) {
			at = i
		}
	}
	newer, older := list[at], list[at+1]
	merged := outage{From: min(older.From, newer.From), To: max(older.To, newer.To), Merged: true, AllShort: older.isShort() && newer.isShort()}
	return slices.Replace(list, at, at+2, merged)
}

// outageTracker holds the heartbeat state with which a Service detects periods in which it could not accept
// webhooks. The non-atomic fields are guarded by the heartbeat setting's lock (see [settings.Cache.Lock]).
type outageTracker struct {
	tracking atomic.Bool
	// wasDown is true if there has been a time since the last heartbeat when no server was ready.
	wasDown atomic.Bool
	// durable is the latest heartbeat whose write succeeded. A failed write may have been stored too, but is
	// ignored, because the server may have been unable to store webhooks at that time.
	durable             atomic.Pointer[storedHeartbeat]
	topicID             string // the topic in whose settings the heartbeat was last stored
	writesStarted       atomic.Int64
	lastSuccessfulWrite int64 // sequence number, from writesStarted, of the latest successful heartbeat write
}

// senderRetriesAutomatically reports whether the source's sender is known to retry failed webhooks for at least
// shortOutageThreshold.
func (src *Source) senderRetriesAutomatically() bool {
	return slices.Contains([]string{"stripe", "shopify", "slack"}, src.public.Preset)
}

// TrackOutages records the time since the last stored heartbeat as an outage, and starts writing heartbeats.
// Call it once, as soon as the server accepts webhooks. It does nothing on Kafka, where other gateways may have
// been ready in the meantime.
func (s *Service) TrackOutages() {
	if !s.settings.Supported() || s.traits.SharedByServers {
		return
	}
	s.outages.wasDown.Store(true)
	s.outages.tracking.Store(true)
	s.heartbeatTick()
}

// BeginOutage writes a final heartbeat, which marks the start of an outage. Call it just before the server
// stops accepting webhooks to shut down. Later calls do nothing.
func (s *Service) BeginOutage() {
	s.writeHeartbeat(context.Background(), true)
	s.outages.tracking.Store(false)
}

// heartbeatTick writes the heartbeat if it is due, and schedules the next tick. It uses a timer instead of a
// long-running goroutine, because callers are not required to close a Service that has no push subscriptions.
func (s *Service) heartbeatTick() {
	if s.lifetime.Err() != nil || !s.outages.tracking.Load() || store.CodeOf(s.engine.Ready()) == store.CodeDraining {
		return
	}
	s.writeHeartbeat(s.lifetime, false)
	time.AfterFunc(readinessCheckInterval, s.heartbeatTick)
}

// writeHeartbeat stores the current time as the heartbeat if one is due or force is set. If the engine is not
// ready, it notes an outage instead. Errors are only logged, because the next tick tries again.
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
	lock, err := s.settings.Lock(ctx, "", heartbeatSettingName)
	if err != nil {
		return
	}
	defer lock.Unlock()
	// Skip a forced heartbeat if another goroutine has started and completed one while this call waited for the
	// lock.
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
	// Before overwriting the heartbeat, record an outage for each topic whose webhook secrets cannot be
	// decrypted. Such an outage starts at the previous heartbeat, the last time that the topic is known to have
	// accepted webhooks.
	if err := s.persistDecryptionOutages(ctx, cache, last.At, now); err != nil {
		return err
	}
	first, wasDown := cache.firstSourceByTopicName(), t.wasDown.Swap(false)
	// If no topic has a source, no webhooks can have been missed, so no heartbeat is needed.
	if first == nil {
		return nil
	}
	age := time.Duration(now-last.At).Abs() * time.Millisecond
	if !force && !wasDown && first.stored.TopicID == t.topicID && age < heartbeatInterval-2*readinessCheckInterval {
		return nil
	}
	next := storedHeartbeat{At: now, Outages: last.Outages}
	if wasDown && last.At != 0 {
		next.Outages = prependOutage(last.Outages, outage{From: min(last.At, now), To: now})
	}
	value, err := json.Marshal(next)
	write := t.writesStarted.Add(1)
	if err == nil {
		err = s.settings.Put(ctx, store.Setting{Topic: first.stored.Topic, TopicID: first.stored.TopicID, Name: heartbeatSettingName, Value: value})
	}
	if err != nil {
		t.wasDown.CompareAndSwap(false, wasDown)
		return err
	}
	t.durable.Store(&next)
	t.topicID, t.lastSuccessfulWrite = first.stored.TopicID, write
	return nil
}

// listInboundWebhookOutages returns the recent outages for the API description of a topic's webhook source. It
// returns nil on Kafka, where outages are not tracked.
func (s *Service) listInboundWebhookOutages(ctx context.Context, topicID string) *[]openapi.HookOutage {
	if s.traits.SharedByServers {
		return nil
	}
	// Write any pending heartbeat first, so that a request right after startup sees the outage that has just
	// ended.
	s.writeHeartbeat(ctx, false)
	list := []openapi.HookOutage{}
	if a := s.outages.durable.Load(); a != nil {
		for _, o := range s.cache.periodsUnableToAcceptWebhooks(topicID, a.Outages, s.opts.Now().UnixMilli()) {
			list = append(list, openapi.HookOutage{From: formatMillis(o.From), To: formatMillis(o.To)})
		}
	}
	return &list
}
