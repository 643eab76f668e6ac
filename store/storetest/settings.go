package storetest

import (
	"maps"
	"testing"

	"github.com/oncelog/oncelog/store"
)

func testSettings(t *testing.T, f Factory) {
	for name, test := range map[string]func(*env){
		"replace":  settingsReplace,
		"refusals": settingsRefusals,
		"topic":    settingsGoWithTopic,
		"restart":  settingsRestart,
		"changes":  settingsChanges,
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, f)
			if _, ok := store.As[store.Settings](e.engine); !ok {
				t.Skip("the engine has no settings")
			}
			test(e)
		})
	}
}

func (e *env) settings() store.Settings {
	s, _ := store.As[store.Settings](e.engine)
	return s
}

// setting returns a setting of the topic that has the name now.
func (e *env) setting(topic, name, value string) store.Setting {
	e.t.Helper()
	t, err := e.Topic(e.ctx, topic)
	if err != nil {
		e.t.Fatal(err)
	}
	return store.Setting{Topic: topic, TopicID: t.ID, Name: name, Value: []byte(value)}
}

func (e *env) set(topic, name, value string) {
	e.t.Helper()
	s := e.setting(topic, name, value)
	if err := e.settings().PutSetting(e.ctx, s); err != nil {
		e.t.Fatalf("set %s of %s: %v", name, topic, err)
	}
	clear(s.Value) // the caller may use its bytes again
}

// hasSettings expects exactly these settings in a topic, and returns the channel that came with them.
func (e *env) hasSettings(topic string, want map[string]string) <-chan struct{} {
	e.t.Helper()
	all, changed, err := e.settings().Settings(e.ctx)
	if err != nil {
		e.t.Fatal(err)
	}
	got := map[string]string{}
	for _, s := range all {
		if s.Topic != topic {
			continue
		}
		if _, twice := got[s.Name]; twice || s.TopicID != e.setting(topic, "", "").TopicID {
			e.t.Fatalf("setting %+v is listed twice, or with the id of another topic", s)
		}
		got[s.Name] = string(s.Value)
	}
	if !maps.Equal(got, want) {
		e.t.Fatalf("settings of %s: %q, want %q", topic, got, want)
	}
	return changed
}

func (e *env) outdated(changed <-chan struct{}, by string) {
	e.t.Helper()
	select {
	case <-changed:
	default:
		e.t.Fatalf("%s did not report a change of the settings", by)
	}
}

// settingsReplace: the last value wins, and an empty one deletes. The topic itself does not change.
func settingsReplace(e *env) {
	a, b := e.topic().Topic, e.topic().Topic
	before, _ := e.Topic(e.ctx, a)
	changed := e.hasSettings(a, nil)
	e.set(a, "source", "one")
	e.outdated(changed, "a new setting")
	e.set(a, "push/x", "\x00\xff")
	e.set(b, "source", "other")
	e.set(a, "source", "two")
	changed = e.hasSettings(a, map[string]string{"source": "two", "push/x": "\x00\xff"})
	e.set(a, "source", "")
	e.outdated(changed, "a deletion")
	e.set(a, "absent", "")
	e.hasSettings(a, map[string]string{"push/x": "\x00\xff"})
	e.hasSettings(b, map[string]string{"source": "other"})
	if after, _ := e.Topic(e.ctx, a); after.Version != before.Version {
		e.t.Errorf("the topic's version went from %d to %d", before.Version, after.Version)
	}
}

// settingsChanges: a reader gets each setting that has changed once, and no other.
func settingsChanges(e *env) {
	feed, ok := store.As[store.SettingsFeed](e.engine)
	if !ok {
		e.t.Skip("the engine does not tell which settings have changed")
	}
	a, b := e.topic().Topic, e.topic().Topic
	var last store.SettingsUpdate
	expect := func(whole bool, want map[string]string) {
		e.t.Helper()
		u, err := feed.SettingsSince(e.ctx, last.Version)
		got, count := map[string]string{}, 0
		for _, s := range u.Settings {
			if s.Topic == a || s.Topic == b { // a cluster has those of other tests too
				got[s.Name] = string(s.Value)
				count++
			}
		}
		if err != nil || u.Whole != whole || count != len(want) || !maps.Equal(got, want) {
			e.t.Fatalf("%+v, %v; want %q", u, err, want)
		}
		last = u
	}
	e.set(a, "kept", "1")
	e.set(a, "deleted", "1")
	e.set(b, "of b", "1")
	expect(true, map[string]string{"kept": "1", "deleted": "1", "of b": "1"})
	e.set(a, "new", "1")
	e.outdated(last.Changed, "a new setting")
	e.set(a, "new", "2")
	e.set(a, "deleted", "")
	expect(false, map[string]string{"new": "2", "deleted": ""})
	if err := e.DeleteTopic(e.ctx, b); err != nil {
		e.t.Fatal(err)
	}
	expect(false, map[string]string{"of b": ""})
	expect(false, nil)
}

func settingsRefusals(e *env) {
	topic := e.topic().Topic
	for code, change := range map[store.Code]func(*store.Setting){ //nolint:exhaustive // not every code needs an entry
		store.CodeInvalidArgument: func(s *store.Setting) { s.Name = "" },
		store.CodeTooLarge:        func(s *store.Setting) { s.Value = make([]byte, store.MaxSettingBytes) },
		store.CodeUnknownTopic:    func(s *store.Setting) { s.Topic = "absent" },
	} {
		s := e.setting(topic, "source", "x")
		change(&s)
		e.coded("put a setting", e.settings().PutSetting(e.ctx, s), code)
	}
	e.hasSettings(topic, nil)
	largest := string(make([]byte, store.MaxSettingBytes-1))
	e.set(topic, "x", largest)
	e.hasSettings(topic, map[string]string{"x": largest})
}

// settingsGoWithTopic: a new topic gets neither the settings of its namesake nor those that were meant for it.
func settingsGoWithTopic(e *env) {
	topic := e.topic().Topic
	e.set(topic, "source", "old")
	late := e.setting(topic, "push/x", "late")
	changed := e.hasSettings(topic, map[string]string{"source": "old"})
	if err := e.DeleteTopic(e.ctx, topic); err != nil {
		e.t.Fatal(err)
	}
	e.outdated(changed, "deleting the topic")
	e.hasSettings(topic, nil)
	e.named(topic, 1)
	e.coded("put a setting of the deleted topic", e.settings().PutSetting(e.ctx, late), store.CodeUnknownTopic)
	e.hasSettings(topic, nil)
}

func settingsRestart(e *env) {
	if e.f.Reopen == nil {
		e.t.Skip("the engine cannot be restarted")
	}
	topic := e.topic().Topic
	for _, kill := range []bool{true, false, true} {
		gone := e.named("gone", 1).Topic
		e.set(gone, "source", "x")
		e.set(topic, "deleted", "x")
		e.set(topic, "kept", "x")
		e.restart(kill)
		e.hasSettings(topic, map[string]string{"deleted": "x", "kept": "x"})
		e.set(topic, "deleted", "")
		e.set(topic, "kept", "y")
		if err := e.DeleteTopic(e.ctx, gone); err != nil {
			e.t.Fatal(err)
		}
		changed := e.hasSettings(topic, map[string]string{"kept": "y"})
		e.restart(kill)
		if !kill {
			e.outdated(changed, "closing the engine")
		}
		e.hasSettings(topic, map[string]string{"kept": "y"})
		e.hasSettings(gone, nil)
	}
}
