package webhook

import (
	"context"
	"encoding/json/v2"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/settings"
	"github.com/oncelog/oncelog/store"
)

// UpdateSource applies a partial update to a topic's webhook source. It sets the fields that are present in
// change, and resets the fields whose JSON names are listed in cleared.
func (s *Service) UpdateSource(
	ctx context.Context, topic string, change *openapi.UpdateSourceRequest, cleared []string,
) error {
	lock, t, err := s.lockLatestSetting(ctx, topic, sourceSettingName)
	if err != nil {
		return err
	}
	defer lock.Unlock()

	err = lock.Update(ctx, t.ID, func(old store.Setting) ([]byte, error) {
		if old.Value == nil {
			return nil, newUnknownSourceError(topic)
		}

		var stored publicSourceSettings
		var secrets []string
		if !s.opts.Key.decryptSetting(&old, &stored, &secrets) {
			return nil, newUndecryptableError("source")
		}

		in := openapi.SourceRequest{SourceSettings: stored.SourceSettings, Secrets: secrets}
		if err := applyMergePatch(&in, change, cleared); err != nil {
			return nil, err
		}

		setting, err := s.encodeSourceSetting(&t, &in, &stored)
		return setting.Value, err
	})
	if err != nil {
		return err
	}

	s.outages.SourceStored(ctx)
	return nil
}

// UpdatePush applies a partial update to a push subscription. It sets the fields that are present in change,
// and resets the fields whose JSON names are listed in cleared. The caller must have validated the ranges of
// numeric fields, and checked that the client, by, may administer the topic.
func (s *Service) UpdatePush(
	ctx context.Context, topic, consumer string, change *openapi.UpdatePushRequest, cleared []string, by *access.Caller,
) error {
	// An update that only pauses or resumes skips decryption and validation, so that a broken push subscription
	// can always be stopped.
	onlyPause := len(cleared) == 0 && reflect.DeepEqual(*change, openapi.UpdatePushRequest{Paused: change.Paused})
	if !onlyPause {
		if err := s.updatePushSetting(ctx, topic, consumer, change, cleared, by); err != nil {
			return err
		}
	}

	if change.Paused == nil {
		return nil
	}
	return s.PausePush(ctx, topic, consumer, *change.Paused)
}

func (s *Service) updatePushSetting(
	ctx context.Context, topic, consumer string, change *openapi.UpdatePushRequest, cleared []string, by *access.Caller,
) error {
	lock, t, err := s.lockLatestSetting(ctx, topic, pushPrefix+consumer)
	if err != nil {
		return err
	}
	defer lock.Unlock()
	defer s.applySettingsNow(ctx)

	err = lock.Update(ctx, t.ID, func(old store.Setting) ([]byte, error) {
		if old.Value == nil {
			return nil, newUnknownPushError(topic, consumer)
		}

		p := s.loadPushSetting(&old)
		in, kept, err := s.mergePushUpdate(p, change, cleared)
		if err != nil {
			return nil, err
		}

		// Require admin permission on the dead-letter topic even if the update does not change that topic,
		// because the push subscription's other settings determine what is written to it.
		if in.DeadLetterTopic != "" {
			if err := by.MayTopic(access.Admin, in.DeadLetterTopic); err != nil {
				return nil, err
			}
		}

		valid, err := s.validatePush(ctx, topic, consumer, in)
		if err != nil {
			return nil, err
		}
		if !strings.EqualFold(valid.target.Origin(), p.public.Target) {
			if err := kept.checkHostChangeAllowed(by); err != nil {
				return nil, err
			}
		}

		setting, err := s.encodePushSetting(&t, consumer, in, valid, p.public.Owner)
		if err != nil {
			return nil, err
		}
		next := rulesOfPush(in, valid.deadLetterTopicID)
		if err := s.ruleHistory.BeginChange(ctx, settings.KeyOf(&t, consumer), &next); err != nil {
			return nil, err
		}

		// If the update also pauses the push subscription, store the pause first, so that no record is sent
		// with the new settings.
		if change.Paused != nil && *change.Paused {
			err = s.persistPauseState(ctx, &t, consumer, true)
		}
		return setting.Value, err
	})
	if err != nil {
		return err
	}

	s.endRuleChange(ctx, &t, consumer)
	return nil
}

// mergePushUpdate returns the complete settings that result from applying a partial update to a push
// subscription, and which stored secrets they retain. It stores nothing.
func (s *Service) mergePushUpdate(
	p *pushSetting, change *openapi.UpdatePushRequest, cleared []string,
) (*openapi.PushRequest, secretsKeptByUpdate, error) {
	// Decode a fresh copy, so that p stays as it is.
	in, decrypted := s.decodePushSetting(&p.stored, new(publicPushSettings))
	if !decrypted {
		return nil, secretsKeptByUpdate{}, newUndecryptableError("push")
	}

	rest := *change
	rest.Headers, rest.Filter = nil, nil // these maps are merged separately, because a null value deletes an entry
	if err := applyMergePatch(&in, &rest, cleared); err != nil {
		return nil, secretsKeptByUpdate{}, err
	}

	for given := range change.Headers {
		maps.DeleteFunc(in.Headers, func(name, _ string) bool { return strings.EqualFold(name, given) })
	}
	for given := range change.Filter {
		// Header names are case-insensitive, so remove other spellings of this header from the filter.
		// Otherwise a record would have to match both the old and the new condition.
		if strings.HasPrefix(given, "header:") {
			maps.DeleteFunc(in.Filter, func(place string, _ []string) bool { return strings.EqualFold(place, given) })
		}
	}

	kept := secretsKeptByUpdate{
		headers: slices.Sorted(maps.Keys(in.Headers)),
		signing: len(in.Secrets) > 0 && change.Secrets == nil,
	}
	in.Headers = applyMapPatch(in.Headers, change.Headers)
	in.Filter = applyMapPatch(in.Filter, change.Filter)
	return &in, kept, nil
}

// secretsKeptByUpdate describes the stored secrets of a push subscription that an update has neither replaced
// nor cleared.
type secretsKeptByUpdate struct {
	headers []string // names of the custom request headers whose stored values are kept
	signing bool
}

// checkHostChangeAllowed rejects an update that would carry a push subscription's stored secrets over to
// another host.
//
// Stored headers never carry over, because the new host would see values that the API promises never to reveal.
// The signing secret does not carry over if the caller's token is limited to topic prefixes. The new host would
// not learn that secret, but would get valid signatures for arbitrary records. The caller could use them to
// forge webhooks for another topic whose source has the same secret.
func (r secretsKeptByUpdate) checkHostChangeAllowed(by *access.Caller) error {
	const moved = "has another scheme, host or port, so "
	switch {
	case len(r.headers) > 0:
		return newInvalidFieldError("url",
			moved+"the stored headers are not sent there ("+strings.Join(r.headers, ", ")+
				"); give them again, or clear them: --header-file or --clear headers, which is headers in the API")
	case r.signing && by.Limited():
		return newInvalidFieldError("url",
			moved+"a token with topic prefixes must give the signing secret again, or clear it: "+
				"--secret-file or --clear secret, which is secrets in the API")
	}
	return nil
}

// applyMergePatch resets the fields of settings whose JSON names are listed in cleared, and then sets the
// fields that are present in change.
func applyMergePatch(settings, change any, cleared []string) error {
	nulls := map[string]any{}
	for _, name := range cleared {
		nulls[name] = nil
	}

	for _, patch := range []any{nulls, change} {
		text, err := json.Marshal(patch)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(text, settings); err != nil {
			return err
		}
	}
	return nil
}

// applyMapPatch copies the entries of change into entries, and deletes those whose value in change is nil.
func applyMapPatch[V any](entries map[string]V, change map[string]*V) map[string]V {
	if entries == nil {
		entries = map[string]V{}
	}
	for name, value := range change {
		delete(entries, name)
		if value != nil {
			entries[name] = *value
		}
	}
	return entries
}

// lockLatestSetting locks a setting for a partial update, and returns its topic. It also catches up with the
// other Kafka gateways. Otherwise the update could be refused because of a stale value, for example because a
// push subscription that was just created does not seem to exist.
func (s *Service) lockLatestSetting(ctx context.Context, topic, name string) (*settings.Lock, store.Topic, error) {
	lock, err := s.settings.Lock(ctx, topic, name)
	if err != nil {
		return nil, store.Topic{}, err
	}

	t, _, err := s.findTopicAndSettings(ctx, topic)
	if err != nil {
		lock.Unlock()
		return nil, t, err
	}

	settings.CatchUp(ctx, s.engine)
	return lock, t, nil
}

func newUndecryptableError(what string) error {
	return store.Errorf(store.CodeInvalidArgument,
		"the server's secret key cannot decrypt the secrets of this %s, so they cannot be kept; "+
			"start the server with the right --secret-key-file, or set the whole %[1]s again", what)
}
