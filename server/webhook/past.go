package webhook

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/match"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// A push commits the records that it has delivered, filtered or given up all alike. A story tells them apart by the push's
// filter and its dead letters. So when either changes, the old rules are kept in a setting. Otherwise a record that an
// earlier filter excluded would read as delivered.

// formerPrefix begins the name of the setting with a consumer's former pushes. The consumer's name follows.
const formerPrefix = "former/"

// Limits of that setting. Beyond them, the oldest pushes are forgotten.
const (
	maxFormerPushes = 8
	maxFormerBytes  = 32 << 10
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

func (v *view) formerPushes(id pushID) (former formerPushes) {
	if value := v.value(settingID{id.topicID, formerPrefix + id.consumer}); value != nil && json.Unmarshal(value, &former) != nil {
		return formerPushes{ForgottenUntil: time.Now().UnixMilli()}
	}
	return former
}

// retirePush remembers the rules of a consumer's push, if it has one and next has others. next is nil if the push is
// deleted. Call it under the push's lock, before the change is stored.
func (s *Service) retirePush(ctx context.Context, t *store.Topic, consumer string, next *openapi.PushRequest) error {
	v, err := s.view(ctx)
	if err != nil {
		return err
	}
	id := pushID{t.ID, consumer}
	p := v.push(id)
	if p == nil {
		return nil
	}
	old := rulesOf(&p.shown.Settings)
	if next != nil && maps.EqualFunc(old.Filter, next.Filter, slices.Equal) && (old.DeadLetterTopic == "" || old.DeadLetterTopic == next.DeadLetterTopic) {
		return nil
	}
	old.Until = time.Now().UnixMilli()
	former := v.formerPushes(id)
	former.Pushes = append(former.Pushes, old)
	for {
		value, err := json.Marshal(former)
		if err != nil {
			return err
		}
		if len(former.Pushes) <= maxFormerPushes && len(value) <= maxFormerBytes {
			return s.settings.PutSetting(ctx, store.Setting{Topic: t.Name, TopicID: t.ID, Name: formerPrefix + consumer, Value: value})
		}
		former = formerPushes{ForgottenUntil: former.Pushes[0].Until, Pushes: former.Pushes[1:]}
	}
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
