package rules

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oncelog/oncelog/server/internal/settings"
)

// settingPrefix, followed by a consumer name, is the name of the topic setting that stores the consumer's
// [History].
const settingPrefix = "former/"

const (
	// provisionalLifetime is how long old rules are assumed to stay in use while they are being replaced. The
	// history stores this overestimate first, in case the server crashes, and gets the real end time once the
	// change is applied.
	provisionalLifetime = time.Hour
	// propagationDelay is how long other Kafka gateways are assumed to keep using replaced settings.
	propagationDelay = 5 * time.Second
)

// Config holds the dependencies of an [Archive].
type Config struct {
	// Now is the store's clock, because the times in a history are compared with the append times of records.
	Now func() time.Time
	// Current returns the rules that a consumer has now, and whether it has a push subscription. Without one, it
	// has no filter.
	Current func(topicID, consumer string) (current Rules, hasPush bool)
	// Shared says whether other servers run the same push subscriptions.
	Shared bool
}

// An Archive stores the histories of all consumers.
type Archive struct {
	config    Config
	histories *settings.Table[History]
}

// NewArchive returns an Archive that keeps its histories in stored, which must not have been refreshed yet.
func NewArchive(stored *settings.Cache, c Config) *Archive {
	return &Archive{config: c, histories: settings.NewTable(stored, settingPrefix, parseHistory)}
}

// History returns a consumer's history as of the last refresh of the settings. The caller must not modify it.
func (a *Archive) History(topicID, consumer string) History {
	h, _ := a.histories.Get(topicID, consumer)
	return h
}

// update does a read-modify-write of a consumer's history. change modifies the history and reports whether to
// store it. It is called again if another Kafka gateway wrote concurrently.
func (a *Archive) update(ctx context.Context, k settings.Key, change func(*History) bool) error {
	return a.histories.Update(ctx, k, func(h History) ([]byte, error) {
		if !change(&h) {
			return nil, nil
		}
		return h.encode()
	})
}

// BeginChange adds a consumer's current rules to its history if they are about to change. next holds the new
// rules of its push subscription, or is nil if the push is being deleted.
//
// With the push's setting locked, call BeginChange, store and apply the change, and then call
// [Archive.EndChange].
func (a *Archive) BeginChange(ctx context.Context, k settings.Key, next *Rules) error {
	return a.update(ctx, k, func(h *History) bool {
		var old Rules
		if current, hasPush := a.config.Current(k.TopicID, k.Consumer); hasPush {
			old = current
			old.Until = a.config.Now().Add(provisionalLifetime).UnixMilli()
		} else if next != nil {
			old = Rules{
				Until:           a.config.Now().UnixMilli(),
				Filter:          next.Filter,
				DeadLetterTopic: current.DeadLetterTopic,
			}
		}

		h.Former = append(h.Former, old)
		return next == nil || !old.sameAs(next)
	})
}

// EndChange records that a push subscription has stopped using its previous rules. It replaces the estimated
// end times in the history with the current time.
func (a *Archive) EndChange(ctx context.Context, k settings.Key) error {
	end := a.config.Now().UnixMilli()
	if a.config.Shared {
		end += propagationDelay.Milliseconds()
	}

	return a.update(ctx, k, func(h *History) (changed bool) {
		if h.ForgottenUntil > end {
			h.ForgottenUntil, changed = end, true
		}
		for i := range h.Former {
			if r := &h.Former[i]; r.Until > end {
				r.Until, changed = end, true
			}
		}
		return changed
	})
}

// AddFormerDeadLetterTopic adds a dead-letter topic that a consumer client no longer uses to the consumer's
// history.
func (a *Archive) AddFormerDeadLetterTopic(ctx context.Context, k settings.Key, deadLetterTopic string) error {
	return a.update(ctx, k, func(h *History) bool {
		h.Former = append(h.Former, Rules{Until: a.config.Now().UnixMilli(), DeadLetterTopic: deadLetterTopic})
		return true
	})
}

// PurgeOldFilterValues removes the filter values that are no longer in use from the histories of a topic's
// consumers, along with all older entries. Call it after an erasure, because a value such as a customer ID may
// identify the person whose data is being erased, and no API route can delete it.
func (a *Archive) PurgeOldFilterValues(ctx context.Context, topicID string) (err error) {
	for k := range a.histories.All() {
		if k.TopicID != topicID {
			continue
		}
		err = errors.Join(err, a.update(ctx, k, func(h *History) bool {
			current, _ := a.config.Current(k.TopicID, k.Consumer)
			for i, r := range slices.Backward(h.Former) {
				if r.hasFilterValuesNotIn(current.Filter) {
					h.dropOldest(i + 1)
					return true
				}
			}
			return false
		}))
	}
	return err
}

// Forget deletes the history of a consumer that has been deleted.
func (a *Archive) Forget(ctx context.Context, k settings.Key) error {
	return a.histories.Delete(ctx, k)
}
