// Package outages tracks the periods in which a server could not accept webhooks, and tells the operator about
// them.
//
// While no server is ready, webhooks fail without being counted, and some senders never retry. A ready server
// therefore stores a heartbeat timestamp periodically. The next server to become ready reads the last heartbeat,
// and tells the operator for which period the senders should redeliver. A topic also rejects webhooks while the
// secrets of its source cannot be decrypted; see decryption.go.
//
// A [Tracker] owns the topic settings alive and lockout, and the state of the heartbeat. It assumes that no other
// server writes them at the same time. Its methods are safe for concurrent use, but must not be called during a
// refresh of the settings.
package outages

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

// These are the names of the topic settings that a Tracker stores.
const (
	heartbeatSettingName        = "alive"   // when a server was last ready
	decryptionOutageSettingName = "lockout" // when the topic's webhook secrets could not be decrypted
)

const (
	// heartbeatInterval is how often a ready server stores the time. An outage counts from the last heartbeat, so
	// the reported period may begin up to this long before the outage did.
	heartbeatInterval = time.Minute
	// readinessCheckInterval is how often the storage engine's readiness is polled. A full disk or an
	// unreachable bucket also counts as an outage, although the process keeps running.
	readinessCheckInterval = time.Second
	// heartbeatWriteTimeout limits how long startup, shutdown or a request waits for the heartbeat to be
	// stored.
	heartbeatWriteTimeout = 2 * time.Second
)

// storedHeartbeat is the stored heartbeat: the last time a server was ready to accept webhooks, and the recent
// outages. Times are Unix milliseconds.
type storedHeartbeat struct {
	At      int64    `json:"at"`
	Outages []outage `json:"outages,omitempty"` // recent outages, newest first
}

// parseOrZero decodes a stored setting. An invalid value counts as no value.
func parseOrZero[V any](stored []byte) V {
	var value, zero V
	if json.Unmarshal(stored, &value) != nil {
		return zero
	}
	return value
}

// Source is what a [Tracker] needs to know about a topic's webhook source.
type Source struct {
	Topic, TopicID string
	CreatedAtMs    int64 // in Unix milliseconds; 0 if unknown
	Undecryptable  bool  // whether the server's key cannot decrypt the source's secrets
	SenderRetries  bool  // whether the sender is known to retry failed webhooks for at least five minutes
}

func (src Source) settingKey() settings.Key {
	return settings.Key{Topic: src.Topic, TopicID: src.TopicID}
}

// Sources lists the webhook sources as of the last refresh of the settings. All methods except All are called
// every second, so their cost must not grow with the number of working sources.
type Sources interface {
	// First returns the source whose topic name sorts first, or false if there are no sources.
	First() (Source, bool)
	// Find returns the source of a topic, or false if it has none.
	Find(topicID string) (Source, bool)
	// Undecryptable returns the sources whose secrets the server's key cannot decrypt.
	Undecryptable() []Source
	// All returns the sources, sorted by topic name.
	All() []Source
}

// Config holds the dependencies of a [Tracker].
type Config struct {
	Engine   store.Engine
	Settings *settings.Cache // must not have been refreshed yet
	Sources  Sources
	Now      func() time.Time
	Logger   *slog.Logger
}

// A Tracker detects the periods in which webhooks could not be accepted. The non-atomic fields that change are
// guarded by the heartbeat setting's lock.
type Tracker struct {
	config            Config
	heartbeats        *settings.Table[storedHeartbeat]
	decryptionOutages *settings.Table[decryptionOutageHistory]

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

// NewTracker returns a Tracker that records nothing until [Tracker.Start] is called.
func NewTracker(c Config) *Tracker {
	return &Tracker{
		config:     c,
		heartbeats: settings.NewTable(c.Settings, heartbeatSettingName, parseOrZero[storedHeartbeat]),
		decryptionOutages: settings.NewTable(c.Settings, decryptionOutageSettingName,
			parseOrZero[decryptionOutageHistory]),
	}
}

// Start records the time since the last stored heartbeat as an outage, and writes heartbeats until ctx ends.
// Call it once, as soon as the server accepts webhooks.
func (t *Tracker) Start(ctx context.Context) {
	t.wasDown.Store(true)
	t.tracking.Store(true)
	t.tick(ctx)
}

// Stop writes a final heartbeat, which marks the start of an outage. Later calls do nothing.
func (t *Tracker) Stop(ctx context.Context) {
	t.writeHeartbeat(ctx, true)
	t.tracking.Store(false)
}

// SourceStored writes a heartbeat at once. Call it after a source was created or changed. The source may be the
// server's first, or its new secrets may end a decryption outage.
func (t *Tracker) SourceStored(ctx context.Context) { t.writeHeartbeat(ctx, true) }

// tick writes the heartbeat if it is due, and schedules the next tick. It uses a timer instead of a long-running
// goroutine, because callers are not required to close a server that has no push subscriptions.
func (t *Tracker) tick(ctx context.Context) {
	if ctx.Err() != nil || !t.tracking.Load() || store.CodeOf(t.config.Engine.Ready()) == store.CodeDraining {
		return
	}
	t.writeHeartbeat(ctx, false)
	time.AfterFunc(readinessCheckInterval, func() { t.tick(ctx) })
}

// writeHeartbeat stores the current time as the heartbeat if one is due or force is set. If the engine is not
// ready, it notes an outage instead. Errors are only logged, because the next tick tries again.
func (t *Tracker) writeHeartbeat(ctx context.Context, force bool) {
	if !t.tracking.Load() {
		return
	}
	if t.config.Engine.Ready() != nil {
		t.wasDown.Store(true)
		return
	}

	ctx, cancel := context.WithTimeout(ctx, heartbeatWriteTimeout)
	defer cancel()
	before := t.writesStarted.Load()
	lock, err := t.config.Settings.Lock(ctx, "", heartbeatSettingName)
	if err != nil {
		return
	}
	defer lock.Unlock()

	// Skip a forced heartbeat if another goroutine has started and completed one while this call waited for the
	// lock.
	if err := t.writeHeartbeatLocked(ctx, force && t.lastSuccessfulWrite <= before); err != nil && t.tracking.Load() {
		t.config.Logger.DebugContext(ctx, "the time from which an outage would count cannot be written",
			slog.Any("error", err))
	}
}

func (t *Tracker) writeHeartbeatLocked(ctx context.Context, force bool) error {
	if err := t.config.Settings.Refresh(ctx); err != nil || !t.tracking.Load() {
		return err
	}

	if t.durable.Load() == nil {
		t.durable.Store(new(t.latestHeartbeat()))
	}
	last := t.durable.Load()
	now := t.config.Now().UnixMilli()

	// Before overwriting the heartbeat, record an outage for each topic whose webhook secrets cannot be
	// decrypted. Such an outage starts at the previous heartbeat, the last time that the topic is known to have
	// accepted webhooks.
	if err := t.persistDecryptionOutages(ctx, last.At, now); err != nil {
		return err
	}

	first, hasSources := t.config.Sources.First() // its topic stores the heartbeat
	wasDown := t.wasDown.Swap(false)
	// If no topic has a source, no webhooks can have been missed, so no heartbeat is needed.
	if !hasSources {
		return nil
	}
	age := time.Duration(now-last.At).Abs() * time.Millisecond
	isCurrent := first.TopicID == t.topicID && age < heartbeatInterval-2*readinessCheckInterval
	if isCurrent && !force && !wasDown {
		return nil
	}

	next := storedHeartbeat{At: now, Outages: last.Outages}
	if wasDown && last.At != 0 {
		next.Outages = prependOutage(last.Outages, outage{From: min(last.At, now), To: now})
	}
	write := t.writesStarted.Add(1)
	if err := t.putHeartbeat(ctx, first.settingKey(), next); err != nil {
		t.wasDown.CompareAndSwap(false, wasDown)
		return err
	}

	t.durable.Store(&next)
	t.topicID = first.TopicID
	t.lastSuccessfulWrite = write
	return nil
}

// putHeartbeat stores a heartbeat in the settings of the topic that k names.
func (t *Tracker) putHeartbeat(ctx context.Context, k settings.Key, heartbeat storedHeartbeat) error {
	value, err := json.Marshal(heartbeat)
	if err != nil {
		return err
	}
	return t.heartbeats.Put(ctx, k, value)
}

// latestHeartbeat returns the most recent heartbeat stored in any topic, or the zero value if there is none.
func (t *Tracker) latestHeartbeat() (newest storedHeartbeat) {
	for _, a := range t.heartbeats.All() {
		if a.At > newest.At {
			newest = a
		}
	}
	return newest
}

// List returns the recent periods in which a topic's source could not accept webhooks, newest first. The result
// is never nil.
func (t *Tracker) List(ctx context.Context, topicID string) []openapi.HookOutage {
	// Write any pending heartbeat first, so that a request right after startup sees the outage that has just
	// ended.
	t.writeHeartbeat(ctx, false)

	list := []openapi.HookOutage{}
	heartbeat := t.durable.Load()
	src, exists := t.config.Sources.Find(topicID)
	if heartbeat == nil || !exists {
		return list
	}

	for _, o := range t.periodsMissedBy(ctx, src, heartbeat.Outages, t.config.Now()) {
		list = append(list, openapi.HookOutage{From: formatMillis(o.From), To: formatMillis(o.To)})
	}
	return list
}

// periodsMissedBy returns the periods in which a source could not accept webhooks, newest first. It leaves out the
// server's outages from before the source existed.
func (t *Tracker) periodsMissedBy(ctx context.Context, src Source, serverOutages []outage, now time.Time) []outage {
	// If the lookup fails, the topic's creation time is zero, which leaves out no outage.
	topic, _ := t.config.Engine.Topic(store.Peek(ctx), src.Topic)
	topicCreatedAt := topic.CreatedAt.Add(-status.ClockAhead(t.config.Engine))
	serverOutages = outagesEndedAfter(serverOutages, topicCreatedAt)

	// A time in the future comes from a clock that was wrong, and would hide real outages.
	if createdAt := time.UnixMilli(src.CreatedAtMs); !createdAt.After(now) {
		serverOutages = outagesEndedAfter(serverOutages, createdAt)
	}
	return t.periodsUnableToAcceptWebhooks(src.TopicID, serverOutages, now.UnixMilli())
}
