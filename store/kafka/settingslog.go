package kafka

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/internal/settingtable"
)

// The values of [store.Settings] are records in the first partition of a compacted topic, which each server follows. The
// record key is the id of the setting's topic, a slash and its name. The last record wins, and a tombstone deletes.
// The topic is created with the first setting, so a server that is never given one needs no rights for it.
const settingsTopic = "__oncelog-settings"

const (
	followInterval = 400 * time.Millisecond
	deniedInterval = 10 * time.Second // without the rights, because brokers log each refusal
)

// entry is a setting as the value of its record.
type entry struct {
	Topic   string `json:"topic"`
	TopicID string `json:"topicId"`
	Name    string `json:"name"`
	Value   []byte `json:"value"`
}

// settingsLog is what this server has read of the settings topic.
type settingsLog struct {
	mu       sync.Mutex // held while reading
	topicID  string
	next     int64
	deniedAt time.Time // zero if the last reading was allowed
	// unlisted is what the table lacks, by record key. With restarted, it replaces all that the table has.
	unlisted  map[string]store.Setting
	restarted bool

	table settingtable.Table // changed only at the end of the topic, so old values never come back
}

// ownUseKey marks a context in which the settings topic exists.
type ownUseKey struct{}

func ownUse(ctx context.Context) context.Context {
	return context.WithValue(detached(ctx), ownUseKey{}, true)
}

// hidden reports whether a topic does not exist for the caller.
func hidden(ctx context.Context, name string) bool {
	return name == settingsTopic && ctx.Value(ownUseKey{}) == nil
}

// checkNotReserved fails for the name of the settings topic, and for those that Kafka cannot have beside it.
func checkNotReserved(name string) error {
	if strings.ReplaceAll(name, ".", "_") == settingsTopic {
		return &store.Error{Code: store.CodeInvalidArgument, Pointer: "/name", Detail: "in a Kafka cluster this name is reserved"}
	}
	return nil
}

// Settings lists the settings of all topics. There are none for a server that may not read them.
func (s *Store) Settings(context.Context) (all []store.Setting, changed <-chan struct{}, err error) {
	if err := s.enter(); err != nil {
		return nil, nil, err
	}
	defer s.leave()
	all, changed = s.settings.table.All()
	return all, changed, nil
}

// SettingsSince lists the settings that have changed.
func (s *Store) SettingsSince(ctx context.Context, version uint64) (store.SettingsUpdate, error) {
	if err := s.enter(); err != nil {
		return store.SettingsUpdate{}, err
	}
	defer s.leave()
	return s.settings.table.SettingsSince(ctx, version)
}

// PutSetting replaces or deletes a setting.
func (s *Store) PutSetting(ctx context.Context, setting store.Setting) error {
	if err := store.CheckSetting(&setting); err != nil {
		return err
	}
	t, err := s.topic(ctx, setting.Topic, 0)
	if err != nil {
		return err
	}
	if t.ID != setting.TopicID {
		return store.UnknownTopic(setting.Topic)
	}
	ctx = ownUse(ctx)
	if err := s.prepareSettings(ctx); err != nil {
		return err
	}
	if err := stillMay(store.Behalf(ctx)); err != nil { // it may have waited long
		return err
	}
	return s.writeSettings(ctx, setting)
}

// prepareSettings creates the topic if it is missing. It fails if settings would not last there, or could not be read.
func (s *Store) prepareSettings(ctx context.Context) error {
	t, err := s.topic(ctx, settingsTopic, 0)
	if store.CodeOf(err) == store.CodeUnknownTopic {
		values := map[string]*string{cleanupPolicy: new("compact"), "segment.bytes": new("4194304")} // only closed segments are compacted
		if err = s.create(ctx, settingsTopic, 1, values); err == nil || store.CodeOf(err) == store.CodeTopicExists {
			if _, err = s.awaitTopic(ctx, settingsTopic, 1); err == nil {
				t, err = s.topic(ctx, settingsTopic, time.Second)
			}
		}
	}
	if err != nil {
		return err
	}
	if t.unread == nil && !t.compacted {
		return store.Errorf(store.CodeUnsupported, "the topic %s holds all sources and pushes, and Kafka would delete them in time; set its %s to compact", settingsTopic, cleanupPolicy)
	}
	return s.readSettings(ctx, 0)
}

// writeSettings stores settings, and returns when this server lists them.
func (s *Store) writeSettings(ctx context.Context, settings ...store.Setting) (err error) {
	var b batch.Builder
	for _, of := range settings {
		r := batch.Record{Key: []byte(of.TopicID + "/" + of.Name), KeyForm: batch.FormText, ValueForm: batch.FormJSON, Timestamp: batch.NoTimestamp}
		if len(of.Value) > 0 {
			if r.Value, err = json.Marshal(entry(of)); err != nil {
				return err
			}
		}
		b.Add(&r)
	}
	acks, err := s.Commit(ctx, store.Unit{
		Key:     &store.Key{Text: rand.Text(), AnyPayload: true}, // so that it can be sent to the next leader, too
		Appends: []store.Append{{Partition: store.Partition{Topic: settingsTopic}, Batch: b.Encode()}},
	})
	if err != nil {
		return err
	}
	return outcome(s.readSettings(ctx, acks[0].LastOffset+1), true)
}

// dropSettings deletes the settings of a topic that was deleted. Those that stay do no harm: no topic gets its id again.
func (s *Store) dropSettings(ctx context.Context, topicID string) {
	ctx, cancel := context.WithTimeout(ownUse(ctx), pingTimeout)
	defer cancel()
	s.followSettings(ctx)
	gone := s.settings.table.OfTopic(topicID)
	for i := range gone {
		gone[i].Value = nil
	}
	if len(gone) == 0 {
		return
	}
	if err := s.writeSettings(ctx, gone...); err != nil {
		s.log.WarnContext(ctx, "the settings of a deleted topic stay in "+settingsTopic, slog.Any("error", err))
	}
}

// followSettings looks for changes by other servers. If it fails, the list stays as it is until the next time.
func (s *Store) followSettings(ctx context.Context) {
	s.settings.mu.Lock()
	due := time.Since(s.settings.deniedAt) > deniedInterval
	s.settings.mu.Unlock()
	if due {
		_ = s.readSettings(ctx, 0)
	}
}

// readSettings reads the topic to its end, and at least to an offset, because a new leader may not know the end yet.
func (s *Store) readSettings(ctx context.Context, upTo int64) error {
	l := &s.settings
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx = context.WithValue(ctx, ownUseKey{}, true) // it keeps its deadline
	err := s.repeat(ctx, func(ctx context.Context) error { return l.catchUp(ctx, s, upTo) })
	switch {
	case unauthorized(err):
		if l.deniedAt.IsZero() {
			s.log.InfoContext(ctx, "this server cannot receive signed webhooks or push records", slog.Any("reason", err))
		}
		l.deniedAt = time.Now()
		l.reset("") // it would not notice that a secret is replaced
	case store.CodeOf(err) == store.CodeUnknownTopic:
		l.deniedAt, err = time.Time{}, nil
		l.reset("")
	case err != nil:
		return err
	default:
		l.deniedAt = time.Time{}
	}
	l.publish()
	return err
}

func (l *settingsLog) catchUp(ctx context.Context, s *Store, upTo int64) error {
	for {
		got, err := s.fetch(ctx, store.Partition{Topic: settingsTopic}, l.next, maxFetchBytes)
		switch id := got.bounds.TopicID; {
		case id != "" && id != l.topicID, store.CodeOf(err) == store.CodeOffsetOutOfRange:
			l.reset(id)
			continue
		case store.CodeOf(err) == store.CodeRecordsTrimmed:
			l.reset(id)
			l.next = got.bounds.Earliest
			continue
		case err != nil:
			return err
		}
		for _, r := range got.records {
			if r.Offset >= l.next { // the first batch can begin earlier
				l.apply(string(r.Key), r.Value)
			}
		}
		stuck := got.next == l.next
		if l.next = got.next; l.next >= max(got.bounds.HighWatermark, upTo) {
			return nil
		}
		if stuck {
			return store.Errorf(store.CodeNotReady, "this server has not yet read the latest sources and pushes from the cluster")
		}
	}
}

// apply takes in a record. One that is no setting counts as a tombstone.
func (l *settingsLog) apply(key string, value []byte) {
	var e entry
	if json.Unmarshal(value, &e) != nil || key != e.TopicID+"/"+e.Name {
		topicID, name, _ := strings.Cut(key, "/")
		e = entry{TopicID: topicID, Name: name}
	}
	if l.unlisted == nil {
		l.unlisted = map[string]store.Setting{}
	}
	l.unlisted[key] = store.Setting(e)
}

// reset forgets what was read, so that the topic with an id is read from its start.
func (l *settingsLog) reset(topicID string) {
	l.topicID, l.next, l.unlisted, l.restarted = topicID, 0, nil, true
}

// publish brings the table up to date with what was read.
func (l *settingsLog) publish() {
	settings := slices.Collect(maps.Values(l.unlisted))
	if l.restarted {
		l.table.Replace(settings...)
	} else {
		l.table.Put(settings...)
	}
	l.unlisted, l.restarted = nil, false
}
