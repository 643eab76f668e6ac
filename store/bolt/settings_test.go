package bolt_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// TestSettingsStayWithTheirTopic checks that settings survive a kill, a compaction, a backup and a restore, and that
// those of a deleted topic leave the bbolt file with the next checkpoint.
func TestSettingsStayWithTheirTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	var kept store.Setting
	for _, name := range []string{"deleted", "kept"} {
		topic, err := r.CreateTopic(ctx, name, 2, store.DefaultConfig())
		kept = store.Setting{Topic: name, TopicID: topic.ID, Name: strings.Repeat("n", bbolt.MaxKeySize), Value: []byte{0, 0xff}}
		r.succeed(err)
		r.succeed(r.PutSetting(ctx, kept))
		r.succeed(r.Checkpoint())
	}

	if err := r.DeleteTopic(ctx, "deleted"); err != nil {
		t.Fatal(err)
	}

	expect := func(when string, in *rig) {
		t.Helper()
		if all, _, err := in.Settings(ctx); err != nil || !reflect.DeepEqual(all, []store.Setting{kept}) {
			t.Errorf("after %s: got %d settings, %v; want only that of the kept topic", when, len(all), err)
		}
	}

	r.restart(r.crash)
	expect("a kill", r)
	expect("a restore", r.restore(r.takeBackup()))
	r.close()

	r.editFile(func(tx *bbolt.Tx) error {
		if n := tx.Bucket([]byte("settings")).Stats().KeyN; n != 1 {
			t.Errorf("the file has %d settings, want 1", n)
		}
		return nil
	})

	if _, _, err := bolt.Compact(ctx, r.dir, nil); err != nil {
		t.Fatal(err)
	}
	r.open()
	expect("a compaction", r)
}

func TestSettingsShareAGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	topic, err := r.CreateTopic(ctx, "t", 1, store.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}

	put := func(name, value string) func() error {
		return func() error {
			return r.PutSetting(ctx, store.Setting{Topic: "t", TopicID: topic.ID, Name: name, Value: []byte(value)})
		}
	}

	codes := r.inOneGroup(put("a", "1"), put("b", "1"), put("a", "2"), put("b", ""))
	if want := []store.Code{"", "", "", ""}; !slices.Equal(codes, want) {
		t.Errorf("got codes %q, want %q", codes, want)
	}

	for range 2 {
		if all, _, err := r.Settings(ctx); err != nil || len(all) != 1 || string(all[0].Value) != "2" {
			t.Errorf("Settings = %+v, %v; want one with the value 2", all, err)
		}
		r.restart(r.crash)
	}
}
