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

// UpdateSource changes the settings that change has, and resets those that cleared names as in JSON.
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

// UpdatePush changes the settings that change has, and resets those that cleared names as in JSON. The caller has
// checked the ranges of numbers, and that by may administer the topic.
func (s *Service) UpdatePush(ctx context.Context, topic, consumer string, change *openapi.UpdatePushRequest, cleared []string, by *access.Caller) error {
	// A pause alone needs no key and no usable target, so that a push that is broken can always be stopped.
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
	// This holds for a topic that is only kept, too: the push's other settings decide what is written there.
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
	if err := s.archivePushRules(ctx, &t, consumer, in); err != nil {
		return err
	}
	defer s.applySettingsNow(ctx)
	if change.Paused != nil && *change.Paused { // first, so that no record is sent with the new settings
		if err := s.persistPauseState(ctx, &t, consumer, true); err != nil {
			return err
		}
	}
	if err := s.compareAndSwapSetting(ctx, setting, p.stored.Value); err != nil {
		return err
	}
	s.finalizeArchivedRules(ctx, &t, consumer)
	return nil
}

// mergePushUpdate returns all settings of a push as a change would leave them.
func (s *Service) mergePushUpdate(p *pushSetting, change *openapi.UpdatePushRequest, cleared []string) (*openapi.PushRequest, retainedSecrets, error) {
	in, decrypted := s.decodePushSetting(&p.stored, new(publicPushSettings)) // a copy, because p is shared
	if !decrypted {
		return nil, retainedSecrets{}, newUndecryptableError("push")
	}
	rest := *change
	rest.Headers, rest.Filter = nil, nil // in these, null removes a member
	if err := applyMergePatch(&in, &rest, cleared); err != nil {
		return nil, retainedSecrets{}, err
	}
	for given := range change.Headers {
		maps.DeleteFunc(in.Headers, func(name, _ string) bool { return strings.EqualFold(name, given) })
	}
	for given := range change.Filter {
		if strings.HasPrefix(given, "header:") { // two spellings of one header would both have to match
			maps.DeleteFunc(in.Filter, func(place string, _ []string) bool { return strings.EqualFold(place, given) })
		}
	}
	kept := retainedSecrets{headers: slices.Sorted(maps.Keys(in.Headers)), signing: len(in.Secrets) > 0 && change.Secrets == nil}
	in.Headers, in.Filter = applyMapPatch(in.Headers, change.Headers), applyMapPatch(in.Filter, change.Filter)
	return &in, kept, nil
}

// retainedSecrets are the stored secrets of a push that a change has neither replaced nor cleared.
type retainedSecrets struct {
	headers []string // by name
	signing bool
}

// checkHostChangeAllowed fails if the secrets must not go with the push to another host. That host would read the headers, whose values
// are promised never to be shown again. It would not learn the signing secret, but would get signatures of any record. If
// the source of another topic has the same secret, a token with prefixes could thus forge that topic's webhooks.
func (r retainedSecrets) checkHostChangeAllowed(by *access.Caller) error {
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

// applyMergePatch sets the members of settings that change has, after it has reset the cleared ones.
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

// applyMapPatch sets the members that change has, and removes those that are nil there.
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

// lockAndRefreshSetting is lock for a change that builds on the stored setting. A gateway hears of other gateways' changes only
// after a moment, and would undo them. A write makes it read all that came before, so it deletes a setting that never exists.
func (s *Service) lockAndRefreshSetting(ctx context.Context, topic, name string) (unlock func(), err error) {
	if unlock, err = s.lockSetting(ctx, topic, name); err != nil || !s.clustered {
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

// unusedSettingName is the name of no setting.
const unusedSettingName = "none"

func newUndecryptableError(what string) error {
	return store.Errorf(store.CodeInvalidArgument,
		"the server's secret key cannot decrypt the secrets of this %s, so they cannot be kept; start the server with the right --secret-key-file, or set the whole %[1]s again", what)
}
