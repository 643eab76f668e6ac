package webhook

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/match"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// A push commits the records that it has delivered, filtered or given up all alike. A story tells them apart by the push's
// filter and its dead letters. So when either changes, the old rules are kept in a setting. Otherwise a record that an
// earlier filter excluded would read as delivered. The time before a push, and a worker's former dead-letter topic, are
// kept as such rules too.

// formerPrefix begins the name of the setting with a consumer's former pushes. The consumer's name follows.
const formerPrefix = "former/"

// Limits of that setting. Beyond them, the oldest pushes are forgotten.
const (
	maxFormerPushes = 8
	maxFormerBytes  = 32 << 10
)

// Rules are retired before the change is stored, and the push goes on following them until it hears of the change. They
// therefore count for pendingFor at first, which also covers a crash and a write that lands late. Other gateways hear of
// a stored change within gatewayLag.
const (
	pendingFor = time.Hour
	gatewayLag = 5 * time.Second
)

// formerPushes are the rules that a consumer's pushes no longer have. Times are in milliseconds since 1970.
type formerPushes struct {
	// ForgottenUntil is when the newest of the forgotten pushes ended.
	ForgottenUntil int64       `json:"forgottenUntil,omitzero"`
	Pushes         []pushRules `json:"pushes"` // oldest first
}

// pushRules are the settings that let a push pass a record without delivering it.
type pushRules struct {
	Until           int64               `json:"until"` // when they were replaced; 0 for the present ones
	Filter          map[string][]string `json:"filter,omitzero"`
	DeadLetterTopic string              `json:"deadLetterTopic,omitzero"`
}

// forgetOldest forgets some of the pushes.
func (f *formerPushes) forgetOldest(n int) {
	for _, r := range f.Pushes[:n] {
		f.ForgottenUntil = max(f.ForgottenUntil, r.Until)
	}
	f.Pushes = f.Pushes[n:]
}

func rulesOf(p *openapi.PushRequest) pushRules {
	return pushRules{Filter: p.Filter, DeadLetterTopic: p.DeadLetterTopic}
}

// matches reports whether the filter lets a record through.
func (r *pushRules) matches(record *batch.Record) bool {
	var filter match.Filter
	for place, texts := range r.Filter {
		for _, text := range texts {
			_ = filter.Where(place, text) // it was checked before it was stored
		}
	}
	return filter.Matches(record)
}

// value returns the value of a setting, or nil if there is none.
func (v *view) value(id settingID) []byte {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.stored[id].Value
}

func (v *view) formerPushes(id pushID) formerPushes {
	return parseFormer(v.value(settingID{id.topicID, formerPrefix + id.consumer}))
}

func parseFormer(value []byte) (former formerPushes) {
	if value != nil && json.Unmarshal(value, &former) != nil {
		return formerPushes{ForgottenUntil: time.Now().UnixMilli()}
	}
	return former
}

// storeTime returns the time by the store's clock, for comparisons with the arrival times of records.
func (s *Service) storeTime() time.Time {
	ahead := status.ClockAhead(s.engine)
	return time.Now().Add(ahead)
}

// changeFormer changes a consumer's former pushes. change reports whether there is anything to store.
func (s *Service) changeFormer(ctx context.Context, t *store.Topic, consumer string, change func(*view, *formerPushes) bool) error {
	unlock, err := s.lock(ctx, t.Name, formerPrefix+consumer)
	if err != nil {
		return err
	}
	defer unlock()
	return retryOutdated(ctx, func() error {
		v, err := s.view(ctx)
		if err != nil {
			return err
		}
		setting := store.Setting{Topic: t.Name, TopicID: t.ID, Name: formerPrefix + consumer}
		stored := v.value(idOf(&setting))
		former := parseFormer(stored)
		if !change(v, &former) {
			return nil
		}
		if setting.Value, err = former.encode(); err != nil {
			return err
		}
		return s.replace(ctx, setting, stored)
	})
}

// encode returns the value of the setting. It forgets the pushes that do not fit.
func (f *formerPushes) encode() ([]byte, error) {
	for {
		value, err := json.Marshal(f)
		if err != nil || len(f.Pushes) <= maxFormerPushes && len(value) <= maxFormerBytes {
			return value, err
		}
		f.forgetOldest(1)
	}
}

// retirePush remembers the rules of a consumer if next has others. next is nil if the push is deleted. Call it under the
// push's lock, before the change is stored, and call endRetired once it is.
func (s *Service) retirePush(ctx context.Context, t *store.Topic, consumer string, next *openapi.PushRequest) error {
	return s.changeFormer(ctx, t, consumer, func(v *view, former *formerPushes) bool {
		var old pushRules
		id := pushID{t.ID, consumer}
		if p := v.push(id); p != nil {
			old = rulesOf(&p.shown.Settings)
			old.Until = s.storeTime().Add(pendingFor).UnixMilli()
		} else if next != nil {
			old = pushRules{Until: s.storeTime().UnixMilli(), Filter: next.Filter, DeadLetterTopic: v.deadLetterTopic(id)}
		}
		former.Pushes = append(former.Pushes, old)
		return next == nil || !maps.EqualFunc(old.Filter, next.Filter, slices.Equal) || old.DeadLetterTopic != next.DeadLetterTopic
	})
}

// endRetired makes a push follow a change that has been stored, and notes that its retired rules end there. Call it under
// the push's lock. If it fails, stories are only less certain, so it returns no error.
func (s *Service) endRetired(ctx context.Context, t *store.Topic, consumer string) {
	if _, err := s.sync(ctx); err != nil {
		return
	}
	end := s.storeTime().UnixMilli()
	if s.clustered {
		end += gatewayLag.Milliseconds()
	}
	_ = s.changeFormer(ctx, t, consumer, func(_ *view, former *formerPushes) (changed bool) {
		if former.ForgottenUntil > end {
			former.ForgottenUntil, changed = end, true
		}
		for i := range former.Pushes {
			if r := &former.Pushes[i]; r.Until > end {
				r.Until, changed = end, true
			}
		}
		return changed
	})
}

// retireLetterTopic remembers a dead-letter topic that a worker no longer uses.
func (s *Service) retireLetterTopic(ctx context.Context, t *store.Topic, consumer, deadLetterTopic string) error {
	return s.changeFormer(ctx, t, consumer, func(_ *view, former *formerPushes) bool {
		former.Pushes = append(former.Pushes, pushRules{Until: s.storeTime().UnixMilli(), DeadLetterTopic: deadLetterTopic})
		return true
	})
}

// forgetFormerFilters removes the texts that a topic's pushes once had in their filters, and no longer have. Such a text may
// be the key of a person who is being erased, and no route shows or deletes it.
func (s *Service) forgetFormerFilters(ctx context.Context, topic string) error {
	if s.settings == nil {
		return nil
	}
	t, v, err := s.find(store.Peek(ctx), topic)
	if err != nil {
		return err
	}
	for _, consumer := range v.consumersWithFormer(t.ID) {
		err = errors.Join(err, s.changeFormer(ctx, &t, consumer, func(v *view, former *formerPushes) bool {
			var present map[string][]string
			if p := v.push(pushID{t.ID, consumer}); p != nil {
				present = p.shown.Settings.Filter
			}
			for i, r := range slices.Backward(former.Pushes) {
				if r.hasTextsBeyond(present) {
					former.forgetOldest(i + 1)
					return true
				}
			}
			return false
		}))
	}
	return err
}

// hasTextsBeyond reports whether the filter has a text that another filter lacks.
func (r *pushRules) hasTextsBeyond(other map[string][]string) bool {
	for place, texts := range r.Filter {
		if slices.ContainsFunc(texts, func(text string) bool { return !slices.Contains(other[place], text) }) {
			return true
		}
	}
	return false
}

// consumersWithFormer returns the consumers of a topic that have former pushes.
func (v *view) consumersWithFormer(topicID string) (consumers []string) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	for id := range v.stored {
		if consumer, ok := strings.CutPrefix(id.name, formerPrefix); ok && id.topicID == topicID {
			consumers = append(consumers, consumer)
		}
	}
	return consumers
}

// ForgetPast deletes the former pushes and the resent records of a consumer that has been deleted.
func (s *Service) ForgetPast(ctx context.Context, topic, consumer string) error {
	if s.settings == nil {
		return nil
	}
	t, v, err := s.find(ctx, topic)
	for _, name := range []string{formerPrefix + consumer, resentPrefix + consumer} {
		if err == nil && v.value(settingID{t.ID, name}) != nil {
			err = s.remove(ctx, &t, name)
		}
	}
	return err
}
