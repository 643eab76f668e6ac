package webhook

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
)

// UpdateSource applies a partial update to a topic's webhook source. It sets the fields that are present in
// change, and resets the fields whose JSON names are listed in cleared.
func (s *Service) UpdateSource(ctx context.Context, topic string, change *openapi.UpdateSourceRequest, cleared []string) error {
	return retryOnConflict(ctx, func() error { return s.tryUpdateSource(ctx, topic, change, cleared) })
}

func (s *Service) tryUpdateSource(ctx context.Context, topic string, change *openapi.UpdateSourceRequest, cleared []string) error {
	unlock, err := s.lockAndRefreshSetting(ctx, topic, sourceSettingName)
	if err != nil {
		return err
	}
	defer unlock()
	t, src, err := s.findSource(ctx, topic)
	if err != nil {
		return err
	}
	var in openapi.SourceRequest
	if !s.opts.Key.decryptSetting(&src.stored, &in.SourceSettings, &in.Secrets) {
		return newUndecryptableError("source")
	}
	if err := applyMergePatch(&in, change, cleared); err != nil {
		return err
	}
	setting, err := s.encodeSourceSetting(&t, &in)
	if err != nil {
		return err
	}
	if err := s.compareAndSwapSetting(ctx, setting, src.stored.Value); err != nil {
		return err
	}
	s.writeHeartbeat(ctx, true)
	return nil
}

// UpdatePush applies a partial update to a push subscription. It sets the fields that are present in change,
// and resets the fields whose JSON names are listed in cleared. The caller must have validated the ranges of
// numeric fields, and checked that the client, by, may administer the topic.
func (s *Service) UpdatePush(ctx context.Context, topic, consumer string, change *openapi.UpdatePushRequest, cleared []string, by *access.Caller) error {
	// An update that only pauses or resumes skips decryption and validation, so that a broken push subscription
	// can always be stopped.
	if onlyPause := len(cleared) == 0 && reflect.DeepEqual(*change, openapi.UpdatePushRequest{Paused: change.Paused}); !onlyPause {
		if err := retryOnConflict(ctx, func() error { return s.tryUpdatePush(ctx, topic, consumer, change, cleared, by) }); err != nil {
			return err
		}
	}
	if change.Paused == nil {
		return nil
	}
	return s.PausePush(ctx, topic, consumer, *change.Paused)
}

func (s *Service) tryUpdatePush(ctx context.Context, topic, consumer string, change *openapi.UpdatePushRequest, cleared []string, by *access.Caller) error {
	unlock, err := s.lockAndRefreshSetting(ctx, topic, pushPrefix+consumer)
	if err != nil {
		return err
	}
	defer unlock()
	t, p, err := s.findPush(ctx, topic, consumer)
	if err != nil {
		return err
	}
	in, kept, err := s.mergePushUpdate(p, change, cleared)
	if err != nil {
		return err
	}
	// Require admin permission on the dead-letter topic even if the update does not change that topic, because
	// the push subscription's other settings determine what is written to it.
	if in.DeadLetterTopic != "" {
		if err := by.MayTopic(access.Admin, in.DeadLetterTopic); err != nil {
			return err
		}
	}
	target, err := s.validatePush(ctx, topic, consumer, in)
	if err != nil {
		return err
	}
	if !strings.EqualFold(target.Origin(), p.public.Target) {
		if err := kept.checkHostChangeAllowed(by); err != nil {
			return err
		}
	}
	setting, err := s.encodePushSetting(&t, consumer, in, target, p.public.Owner)
	if err != nil {
		return err
	}
	if err := s.archiveDeliveryRules(ctx, &t, consumer, in); err != nil {
		return err
	}
	defer s.applySettingsNow(ctx)
	// If the update also pauses the push subscription, store the pause first, so that no record is sent with
	// the new settings.
	if change.Paused != nil && *change.Paused {
		if err := s.persistPauseState(ctx, &t, consumer, true); err != nil {
			return err
		}
	}
	if err := s.compareAndSwapSetting(ctx, setting, p.stored.Value); err != nil {
		return err
	}
	s.markOldDeliveryRulesEnded(ctx, &t, consumer)
	return nil
}

// mergePushUpdate returns the complete settings that result from applying a partial update to a push
// subscription, and which stored secrets they retain. It stores nothing.
func (s *Service) mergePushUpdate(p *pushSetting, change *openapi.UpdatePushRequest, cleared []string) (*openapi.PushRequest, secretsKeptByUpdate, error) {
	in, decrypted := s.decodePushSetting(&p.stored, new(publicPushSettings)) // decode a fresh copy, because other goroutines share p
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
	kept := secretsKeptByUpdate{headers: slices.Sorted(maps.Keys(in.Headers)), signing: len(in.Secrets) > 0 && change.Secrets == nil}
	in.Headers, in.Filter = applyMapPatch(in.Headers, change.Headers), applyMapPatch(in.Filter, change.Filter)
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
		return newInvalidFieldError("url", moved+"the stored headers are not sent there ("+strings.Join(r.headers, ", ")+
			"); give them again, or clear them: --header-file or --clear headers, which is headers in the API")
	case r.signing && by.Limited():
		return newInvalidFieldError("url", moved+"a token with topic prefixes must give the signing secret again, or clear it: "+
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
		if delete(entries, name); value != nil {
			entries[name] = *value
		}
	}
	return entries
}

// lockAndRefreshSetting locks a setting for a read-modify-write, and makes sure that the next read sees its
// latest value. On Kafka, a server sees other servers' changes only after a delay, or once it has written
// something itself. This function therefore makes a no-op write there: it deletes a setting that never exists.
func (s *Service) lockAndRefreshSetting(ctx context.Context, topic, name string) (unlock func(), err error) {
	if unlock, err = s.lockSetting(ctx, topic, name); err != nil || !s.traits.SharedByServers {
		return unlock, err
	}
	t, _, err := s.findTopicAndSettings(ctx, topic)
	if err == nil {
		err = s.deleteSetting(ctx, &t, unusedSettingName)
	}
	if err != nil {
		unlock()
	}
	return unlock, err
}

// unusedSettingName is a setting name that is never stored. Deleting it is a harmless write that makes a Kafka
// gateway catch up with the latest settings.
const unusedSettingName = "none"

func newUndecryptableError(what string) error {
	return store.Errorf(store.CodeInvalidArgument,
		"the server's secret key cannot decrypt the secrets of this %s, so they cannot be kept; start the server with the right --secret-key-file, or set the whole %[1]s again", what)
}
