package memory

import (
	"bytes"
	"context"

	"github.com/oncelog/oncelog/store"
)

// PutSetting stores a setting of a topic, or deletes the setting if its value is empty.
func (s *Store) PutSetting(ctx context.Context, setting store.Setting) error {
	if err := store.CheckSetting(&setting); err != nil {
		return err
	}

	if err := s.lockIfOpen(ctx); err != nil {
		return err
	}
	defer s.unlock()

	t := s.topics[setting.Topic]
	if t == nil || t.ID != setting.TopicID {
		return store.UnknownTopic(setting.Topic)
	}

	setting.Value = bytes.Clone(setting.Value)
	s.settings.Put(setting)
	return nil
}

// Settings lists the settings of all topics.
func (s *Store) Settings(ctx context.Context) (all []store.Setting, changed <-chan struct{}, err error) {
	if err := s.lockIfOpen(ctx); err != nil {
		return nil, nil, err
	}
	defer s.unlock()
	all, changed = s.settings.All()
	return all, changed, nil
}

// SettingsSince lists the settings that have changed since the given version.
func (s *Store) SettingsSince(ctx context.Context, version uint64) (store.SettingsUpdate, error) {
	if err := s.lockIfOpen(ctx); err != nil {
		return store.SettingsUpdate{}, err
	}
	defer s.unlock()
	return s.settings.SettingsSince(ctx, version)
}
