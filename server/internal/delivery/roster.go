package delivery

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

// These begin the names of a topic's settings, and a consumer's name follows. Settings outlast a restart, and all
// gateways share them. The two are apart so that a server that notes a worker cannot undo a mark made at another.
const (
	markPrefix    = "scheduled/" // it exists while the consumer is marked as scheduled
	workersPrefix = "workers/"   // a workerRecord
)

// maxWrites limits the consumers whose settings one look changes. The others follow with the next looks.
const maxWrites = 200

// exemptNames are those for which release 0.7 expected no worker: the consumers of oncelog forward and oncelog copy.
var exemptNames = regexp.MustCompile(`^(forward-|copy-[0-9a-f]{16})`)

// workerRecord is what is stored of a consumer's workers, as JSON.
type workerRecord struct {
	// Until is when one was last seen. It is renewed once in a period.
	Until time.Time `json:"until,omitzero"`
	// CreditMs is only in the records of release 0.7, which took a consumer for scheduled if it was negative.
	CreditMs *int64 `json:"creditMs,omitzero"`
}

// entryID knows the topic by its id, because a cluster may still list the settings of a deleted topic.
type entryID struct {
	consumerName
	topicID string
}

// entry is what the settings say of a consumer.
type entry struct {
	marked, recorded bool // which of the two settings exist
	record           workerRecord
}

// current reports whether the record is newer than release 0.7, so that the consumer has nothing to inherit from that.
func (e entry) current() bool { return e.recorded && e.record.CreditMs == nil }

// roster is this server's copy of those settings. It is safe for concurrent use.
type roster struct {
	now func() time.Time

	mu      sync.Mutex
	version uint64
	changed <-chan struct{}
	entries map[entryID]entry
	// elders have one of the exemptNames, and existed when this server started.
	elders map[entryID]bool

	// writing keeps a look from bringing back a mark that a request has just removed.
	writing sync.Mutex
}

// refresh takes in the settings that have changed.
func (r *roster) refresh(ctx context.Context, st store.Engine) error {
	settings, ok := store.As[store.Settings](st)
	if !ok {
		return nil
	}
	r.mu.Lock()
	version, changed := r.version, r.changed
	r.mu.Unlock()
	select {
	case <-changed:
	default:
		if changed != nil {
			return nil
		}
	}
	update, err := store.SettingsSince(store.Peek(ctx), settings, version) // without the lock, because a cluster may not answer
	if err != nil {
		return err
	}
	if !r.apply(changed, &update) {
		return r.refresh(ctx, st)
	}
	return nil
}

// apply takes in an update, unless another has come in since the one with the channel after.
func (r *roster) apply(after <-chan struct{}, update *store.SettingsUpdate) (applied bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed != after {
		return false
	}
	if r.version, r.changed = update.Version, update.Changed; update.Whole {
		r.entries = map[entryID]entry{}
	}
	for _, s := range update.Settings {
		kind, name, _ := strings.Cut(s.Name, "/")
		id := entryID{consumerName{s.Topic, name}, s.TopicID}
		e := r.entries[id]
		switch kind + "/" {
		case markPrefix:
			e.marked = len(s.Value) > 0
		case workersPrefix:
			e.record, e.recorded = workerRecord{}, len(s.Value) > 0
			_ = json.Unmarshal(s.Value, &e.record) // what cannot be read says nothing
		default:
			continue
		}
		if r.entries[id] = e; !e.marked && !e.recorded {
			delete(r.entries, id)
			delete(r.elders, id)
		}
	}
	return true
}

// entry returns what is stored of a consumer, and whether it is scheduled: by its mark, or because release 0.7 took it
// for that and the mark has not been stored yet.
func (r *roster) entry(id entryID) (e entry, scheduled bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e = r.entries[id]
	if e.record.Until.Sub(r.now()) > status.ClockTolerance {
		e.record.Until = time.Time{} // a wrong clock wrote it, and the workers would count as present until then
	}
	inherits := !e.current() && (r.elders[id] || e.recorded && *e.record.CreditMs < 0)
	return e, e.marked || inherits
}

func (r *roster) setElder(id entryID, is bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.elders == nil {
		r.elders = map[entryID]bool{}
	}
	if r.elders[id] = true; !is {
		delete(r.elders, id)
	}
}

// due reports whether a consumer's record should be written, for workers that were first and last seen at these times.
// A short run leaves none. But a consumer with one of the exemptNames always needs one, or the next start would take
// it for an elder.
func (r *roster) due(id entryID, first, last time.Time, period time.Duration) bool {
	e, _ := r.entry(id)
	return last.Sub(latest(first, e.record.Until)) >= period || !e.current() && (e.recorded || exemptNames.MatchString(id.name))
}

// write stores a consumer's record, with a worker seen at a time. It first stores the mark that the consumer inherits.
func (r *roster) write(ctx context.Context, st store.Engine, id entryID, seen time.Time) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	if err := r.refresh(ctx, st); err != nil {
		return err
	}
	e, scheduled := r.entry(id)
	if scheduled && !e.marked {
		if err := put(ctx, st, id, markPrefix, true); err != nil {
			return err
		}
	}
	return put(ctx, st, id, workersPrefix, workerRecord{Until: latest(seen, e.record.Until)})
}

// mark sets or removes the mark.
func (r *roster) mark(ctx context.Context, st store.Engine, id entryID, scheduled bool) error {
	if scheduled {
		return put(ctx, st, id, markPrefix, true)
	}
	r.writing.Lock()
	defer r.writing.Unlock()
	if err := r.refresh(ctx, st); err != nil {
		return err
	}
	if e, _ := r.entry(id); !e.current() { // otherwise it might inherit the mark again
		if err := put(ctx, st, id, workersPrefix, workerRecord{Until: e.record.Until}); err != nil {
			return err
		}
	}
	return put(ctx, st, id, markPrefix, nil)
}

// remove deletes the settings of a consumer that no longer exists.
func (r *roster) remove(ctx context.Context, st store.Engine, id entryID) (err error) {
	r.setElder(id, false)
	e, _ := r.entry(id)
	if e.marked {
		err = put(ctx, st, id, markPrefix, nil)
	}
	if e.recorded {
		err = errors.Join(err, put(ctx, st, id, workersPrefix, nil))
	}
	return err
}

// strays returns some of the entries whose consumers a look has not found.
func (r *roster) strays(l *look) (ids []entryID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.entries {
		if !l.found[id.consumerName] && len(ids) < maxWrites {
			ids = append(ids, id)
		}
	}
	return ids
}

// put stores a value as JSON, or deletes the setting for nil.
func put(ctx context.Context, st store.Engine, id entryID, prefix string, value any) (err error) {
	settings, ok := store.As[store.Settings](st)
	if !ok {
		return store.Errorf(store.CodeUnsupported, "the storage engine of this server cannot store settings")
	}
	s := store.Setting{Topic: id.topic, TopicID: id.topicID, Name: prefix + id.name}
	if value != nil {
		if s.Value, err = json.Marshal(value); err != nil {
			return err
		}
	}
	return settings.PutSetting(ctx, s)
}
