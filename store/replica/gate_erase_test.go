package replica

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// objectsWith returns the names of the objects that contain a text. Compression leaves random text as it is.
func (w *world) objectsWith(text string) (names []string) {
	for _, name := range w.names("") {
		if bytes.Contains(w.content(name), []byte(text)) {
			names = append(names, name)
		}
	}
	return names
}

func (n *node) filesWith(text string) (names []string) {
	files, err := os.ReadDir(n.dir)
	check(n.t, err)
	for _, f := range files {
		if content, _ := os.ReadFile(filepath.Join(n.dir, f.Name())); bytes.Contains(content, []byte(text)) {
			names = append(names, f.Name())
		}
	}
	return names
}

// addSecret appends a record after "a", and returns its value once a base has it, too.
func addSecret(w *world, keep time.Duration) string {
	secret := incompressible(64)
	n := w.writer(func(_ *node, o *Options) { o.logBytesPerBase, o.Keep = 1, keep })
	n.add("a")
	_, err := storetest.Append(w.t.Context(), n, "", store.Append{Partition: events, Batch: storetest.Texts(secret, "b")})
	check(w.t, err)
	time.Sleep(2 * maintenanceInterval)
	check(w.t, n.Close())
	if found := w.objectsWith(secret); len(found) == 0 || found[0][:len(basePrefix)] != basePrefix {
		w.t.Fatalf("before the erasure, the record is in %v", found)
	}
	return secret
}

func (n *node) eraseSecret() {
	n.t.Helper()
	_, err := n.Erase(n.t.Context(), store.Erasure{Partition: events, Offsets: []int64{1}})
	check(n.t, err)
}

func keeping(d time.Duration) option { return func(_ *node, o *Options) { o.Keep = d } }

func TestErasedRecordLeavesTheBucket(t *testing.T) {
	t.Parallel()
	for name, takeOver := range map[string]bool{"the writer stays": false, "a standby takes over": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *world) {
				secret := addSecret(w, 0)
				writer, standby := w.lead(keeping(0)), w.start(keeping(0), after(silence))
				time.Sleep(time.Second)
				if writer.eraseSecret(); takeOver {
					writer.kill()
				}

				time.Sleep(90 * time.Second)
				if found := append(w.objectsWith(secret), standby.filesWith(secret)...); len(found) > 0 {
					t.Errorf("the record is still in %v", found)
				}

				bases := w.names(basePrefix)
				if time.Sleep(2 * minBaseAgeAfterErasure); len(bases) != 1 || w.names(basePrefix)[0] != bases[0] {
					t.Errorf("without another erasure, the bases %v have become %v", bases, w.names(basePrefix))
				}
				wantValues(t, w.lead(), "a", "b")
			})
		})
	}
}

func TestErasedRecordStaysForTwiceTheKeep(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		const keep = 10 * time.Minute
		secret := addSecret(w, keep)
		bases := len(w.names(basePrefix))
		w.lead(keeping(keep)).eraseSecret()
		if time.Sleep(keep - time.Minute); len(w.names(basePrefix)) > bases {
			t.Errorf("a base has come early: %v", w.names(basePrefix))
		}
		if time.Sleep(keep); len(w.objectsWith(secret)) == 0 {
			t.Error("a restore cannot go back as far as is kept")
		}

		if time.Sleep(keep / 2); len(w.objectsWith(secret)) > 0 {
			t.Errorf("the record is still in %v", w.objectsWith(secret))
		}
	})
}

// TestBaseOfFormat3IsReplaced: it may have erased records even if it is newer than their erasure.
func TestBaseOfFormat3IsReplaced(t *testing.T) {
	t.Parallel()
	st, err := bolt.Open(t.TempDir(), bolt.Options{DiskReserve: -1})
	check(t, err)
	defer st.Close()

	_, err = st.CreateTopic(t.Context(), events.Topic, 1, store.DefaultConfig())
	check(t, err)
	_, err = storetest.Append(t.Context(), st, "", store.Append{Partition: events, Batch: storetest.Texts("a")})
	check(t, err)
	u, later := &maintenanceRunner{Server: &Server{}, store: st}, logObjectHeader{Time: time.Now().Add(time.Hour).UnixNano()}
	old, current := &newestBackupInfo{header: later, format: 3}, &newestBackupInfo{header: later, format: currentFormat}
	if u.mayContainErasedRecords(old) {
		t.Error("a base is due, although nothing was ever erased")
	}

	_, err = st.Erase(t.Context(), store.Erasure{Partition: events, Offsets: []int64{0}})
	check(t, err)
	if !u.mayContainErasedRecords(old) || u.mayContainErasedRecords(current) {
		t.Errorf("a base is due after one of format 3: %v; after one of the current format: %v",
			u.mayContainErasedRecords(old), u.mayContainErasedRecords(current))
	}
}
