package access

import (
	"context"
	"slices"

	"github.com/oncelog/oncelog/store"
)

// markSetting names the setting that shows that a store has been served with access control. Unlike the grants file, it
// is part of every backup and replica, so a server that has lost its grants can tell that it must not start open.
//
// Every setting belongs to a topic. Any one topic carries the mark, and another gets it when that one is deleted.
const markSetting = "access-control"

// HasMark reports whether the settings of a store show that it has been served with access control.
func HasMark(settings []store.Setting) bool {
	return slices.ContainsFunc(settings, func(s store.Setting) bool { return s.Name == markSetting })
}

// MarkStore saves in the store that it is served with access control, if it is; see [HasMark]. A store without topics
// cannot be marked, so call it regularly. It is cheap while the store's settings stay the same.
func (c *Control) MarkStore(ctx context.Context, st store.Engine) error {
	if c.Anonymous() || c.isMarkKnownToExist() {
		return nil
	}

	all, changed, err := st.Settings(store.Peek(ctx))
	if err != nil {
		return err
	}
	if HasMark(all) {
		c.markedUntil.Store(&changed)
		return nil
	}

	first, err := st.Topics(store.Peek(ctx), "", 1)
	if err != nil || len(first) == 0 {
		return err
	}
	mark := store.Setting{Topic: first[0].Name, TopicID: first[0].ID, Name: markSetting, Value: []byte("on")}
	return st.PutSetting(store.ConfirmLater(ctx), mark)
}

func (c *Control) isMarkKnownToExist() bool {
	changed := c.markedUntil.Load()
	if changed == nil {
		return false
	}

	select {
	case <-*changed:
		return false
	default:
		return true
	}
}
