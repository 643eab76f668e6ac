package webhook

import (
	"context"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/outages"
)

// TrackOutages records the time since the last stored heartbeat as an outage, and starts writing heartbeats.
// Call it once, as soon as the server accepts webhooks. It does nothing on Kafka, where other gateways may have
// been ready in the meantime.
func (s *Service) TrackOutages() {
	if !s.traits.SharedByServers {
		s.outages.Start(s.lifetime)
	}
}

// BeginOutage writes a final heartbeat, which marks the start of an outage. Call it just before the server
// stops accepting webhooks to shut down. Later calls do nothing.
func (s *Service) BeginOutage() { s.outages.Stop(context.Background()) }

// listOutages returns the recent outages for the API description of a topic's webhook source. It returns nil on
// Kafka, where outages are not tracked.
func (s *Service) listOutages(ctx context.Context, topicID string) *[]openapi.HookOutage {
	if s.traits.SharedByServers {
		return nil
	}
	return new(s.outages.List(ctx, topicID))
}

// presetsThatRetry lists the senders that are known to retry failed webhooks for at least five minutes.
var presetsThatRetry = []string{"stripe", "shopify", "slack"}

// toOutageSource describes a source for the outage tracker. It returns false if src is nil.
func toOutageSource(src *Source) (_ outages.Source, exists bool) {
	if src == nil {
		return outages.Source{}, false
	}
	return outages.Source{
		Topic:         src.stored.Topic,
		TopicID:       src.stored.TopicID,
		CreatedAtMs:   src.public.CreatedAtMs,
		Undecryptable: src.isUndecryptable(),
		SenderRetries: slices.Contains(presetsThatRetry, src.public.Preset),
	}, true
}

// cachedSources implements [outages.Sources] with the settings cache.
type cachedSources struct{ cache *settingsCache }

func (c cachedSources) First() (outages.Source, bool) {
	return toOutageSource(c.cache.firstSourceByTopicName())
}

func (c cachedSources) Find(topicID string) (outages.Source, bool) {
	return toOutageSource(c.cache.getSource(topicID))
}

func (c cachedSources) Undecryptable() (all []outages.Source) {
	for _, setting := range c.cache.undecryptableSettings() {
		if src, _ := c.Find(setting.TopicID); setting.Name == sourceSettingName && src.Undecryptable {
			all = append(all, src)
		}
	}
	return all
}

func (c cachedSources) All() (all []outages.Source) {
	for _, src := range c.cache.allSources() {
		described, _ := toOutageSource(src)
		all = append(all, described)
	}
	slices.SortFunc(all, func(a, b outages.Source) int { return strings.Compare(a.Topic, b.Topic) })
	return all
}
