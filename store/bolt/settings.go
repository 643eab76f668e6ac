package bolt

import (
	"bytes"
	"context"
	"crypto/sha256"
	"strings"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/internal/settingtable"
)

// settings are the settings of all topics.
type settings struct {
	// of finds them by the uid of the topic's first partition, and the key of the row. mu of the store guards it.
	of    map[uint64]map[string]store.Setting
	table *settingtable.Table
}

func newSettings() settings {
	return settings{of: map[uint64]map[string]store.Setting{}, table: &settingtable.Table{}}
}

// settingKey has a hash of the name, which may be longer than bbolt allows for keys.
func settingKey(t *topic, name string) []byte {
	sum := sha256.Sum256([]byte(name))
	return append(row.UIDKey(t.UIDs[0]), sum[:16]...)
}

// PutSetting replaces or deletes a setting; see [store.Settings].
func (s *Store) PutSetting(ctx context.Context, setting store.Setting) error {
	if err := store.CheckSetting(&setting); err != nil {
		return err
	}
	remove := len(setting.Value) == 0
	encoded := append(row.AppendText(nil, []byte(setting.Name)), setting.Value...)
	// It depends only on the topic, which is never deleted in a group that is shared.
	return s.share(ctx, 1+len(encoded)/rowWork, func(g *group) error {
		t, err := s.topicNamed(setting.Topic)
		if err != nil {
			return err
		}
		if t.ID != setting.TopicID {
			return store.UnknownTopic(setting.Topic)
		}
		key := settingKey(t, setting.Name)
		if remove {
			g.delete(row.InSettings, key)
			return nil
		}
		if err := s.room(g, 0); err != nil {
			return err
		}
		g.putBytes(row.InSettings, key, encoded)
		return nil
	})
}

// Settings lists the settings of all topics; see [store.Settings].
func (s *Store) Settings(context.Context) (all []store.Setting, changed <-chan struct{}, err error) {
	if err := s.usable(); err != nil {
		return nil, nil, err
	}
	all, changed = s.settings.table.All()
	return all, changed, nil
}

// SettingsSince lists the settings that have changed; see [store.SettingsFeed].
func (s *Store) SettingsSince(ctx context.Context, version uint64) (store.SettingsUpdate, error) {
	if err := s.usable(); err != nil {
		return store.SettingsUpdate{}, err
	}
	return s.settings.table.SettingsSince(ctx, version)
}

// applySetting adds, replaces or deletes a setting.
func (s *Store) applySetting(key, value []byte) error {
	uid := row.UIDOf(key)
	p := s.partitions[uid]
	if p == nil {
		return errStray
	}
	if value == nil {
		s.settings.delete(uid, string(key))
		return nil
	}
	fields := row.Reader{Rest: value}
	name := string(fields.Text())
	if fields.Failed || !bytes.Equal(key, settingKey(p.topic, name)) {
		return row.ErrDamaged
	}
	if s.settings.of[uid] == nil {
		s.settings.of[uid] = map[string]store.Setting{}
	}
	setting := store.Setting{Topic: p.topic.name, TopicID: p.topic.ID, Name: name, Value: bytes.Clone(fields.Rest)}
	s.settings.of[uid][string(key)] = setting
	s.settings.table.Put(setting)
	return nil
}

// dropSettings deletes the settings of a deleted topic, including damaged ones. They do not wait as garbage, so
// that the next backup has none of them.
func (s *Store) dropSettings(uid uint64) {
	for lost := range s.lost {
		if lost.bucket == row.InSettings && strings.HasPrefix(lost.key, string(row.UIDKey(uid))) {
			s.pending.note(row.InSettings, []byte(lost.key), nil)
		}
	}
	for key := range s.settings.of[uid] {
		s.pending.note(row.InSettings, []byte(key), nil)
		s.settings.delete(uid, key)
	}
	delete(s.settings.of, uid)
}

func (c *settings) delete(uid uint64, key string) {
	if setting, ok := c.of[uid][key]; ok {
		delete(c.of[uid], key)
		setting.Value = nil
		c.table.Put(setting)
	}
}
