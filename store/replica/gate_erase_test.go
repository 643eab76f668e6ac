package replica

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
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

// addSecret appends a random value between "a" and "b", and returns it once a base backup contains it.
func addSecret(w *world, keep time.Duration) string {
	secret := incompressibleText(64)
	n := w.writer(func(_ *node, o *Options) { o.logBytesPerBase, o.Keep = 1, keep })
	n.add("a")
	_, err := storetest.Append(w.t.Context(), n, "", store.Append{Partition: events, Batch: storetest.Texts(secret, "b")})
	check(w.t, err)

	time.Sleep(2 * maintenanceInterval)
	check(w.t, n.Close())
	if found := w.objectsWith(secret); len(found) == 0 || found[0][:len(basePrefix)] != basePrefix {
		w.t.Fatalf("before the erasure, the record is in %v, want it in a base", found)
	}
	return secret
}

func (n *node) eraseSecret() {
	n.t.Helper()
	_, err := n.Erase(n.t.Context(), store.Erasure{Partition: events, Offsets: []int64{1}})
	check(n.t, err)
}

func withKeep(d time.Duration) option { return func(_ *node, o *Options) { o.Keep = d } }

func TestErasedRecordLeavesTheBucket(t *testing.T) {
	t.Parallel()
	for name, takeOver := range map[string]bool{"the writer stays": false, "a standby takes over": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *world) {
				secret := addSecret(w, 0)
				writer, standby := w.lead(withKeep(0)), w.start(withKeep(0), takeOverAfter(silence))
				time.Sleep(time.Second)

				writer.eraseSecret()
				if takeOver {
					writer.kill()
				}

				time.Sleep(90 * time.Second)
				if found := append(w.objectsWith(secret), standby.filesWith(secret)...); len(found) > 0 {
					t.Errorf("the record is still in %v, want it nowhere", found)
				}

				bases := w.names(basePrefix)
				time.Sleep(2 * minBaseAgeAfterErasure)
				if len(bases) != 1 || w.names(basePrefix)[0] != bases[0] {
					t.Errorf("without another erasure, the bases %v have become %v, want one that stays",
						bases, w.names(basePrefix))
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

		w.lead(withKeep(keep)).eraseSecret()
		time.Sleep(keep - time.Minute)
		if len(w.names(basePrefix)) > bases {
			t.Errorf("before Keep has passed, the bases are %v, want at most %d", w.names(basePrefix), bases)
		}

		time.Sleep(keep)
		if len(w.objectsWith(secret)) == 0 {
			t.Error("the record left the bucket before twice Keep, want it kept for restores until then")
		}

		time.Sleep(keep / 2)
		if len(w.objectsWith(secret)) > 0 {
			t.Errorf("the record is still in %v, want it nowhere", w.objectsWith(secret))
		}
	})
}

// A base of format 3 may contain erased records even if it is newer than their erasure.
func TestBaseOfFormat3IsReplaced(t *testing.T) {
	t.Parallel()
	st, err := bolt.Open(t.TempDir(), bolt.Options{DiskReserve: -1})
	check(t, err)
	defer st.Close()

	_, err = st.CreateTopic(t.Context(), events.Topic, 1, store.DefaultConfig())
	check(t, err)
	_, err = storetest.Append(t.Context(), st, "", store.Append{Partition: events, Batch: storetest.Texts("a")})
	check(t, err)

	u := &maintenanceRunner{Server: &Server{}, store: st}
	later := logObjectHeader{Time: time.Now().Add(time.Hour).UnixNano()}
	old := &newestBackupInfo{header: later, format: 3}
	current := &newestBackupInfo{header: later, format: currentFormat}
	if u.mayContainErasedRecords(old) {
		t.Error("a base is due, although nothing was ever erased")
	}

	_, err = st.Erase(t.Context(), store.Erasure{Partition: events, Offsets: []int64{0}})
	check(t, err)
	if !u.mayContainErasedRecords(old) {
		t.Error("mayContainErasedRecords = false for a base of format 3, want true")
	}
	if u.mayContainErasedRecords(current) {
		t.Error("mayContainErasedRecords = true for a newer base of the current format, want false")
	}
}

func TestDeletedAndTrimmedRecordsLeaveTheBucket(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(*node) error{
		"a deleted topic": func(n *node) error { return n.DeleteTopic(n.t.Context(), events.Topic) },
		"a trim within a batch": func(n *node) error {
			_, err := n.Trim(n.t.Context(), events, 2)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *world) {
				secret := addSecret(w, 0)

				check(t, remove(w.lead(withKeep(0))))

				time.Sleep(90 * time.Second)
				if found := w.objectsWith(secret); len(found) > 0 {
					t.Errorf("the record is still in %v, want it nowhere", found)
				}
			})
		})
	}
}

func TestRoutineDeletionsCauseNoUpload(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		addSecret(w, 0)
		n, ctx := w.lead(withKeep(0)), t.Context()
		time.Sleep(2 * minBaseAgeAfterErasure)
		bases := w.names(basePrefix)

		stream, retained := store.DefaultConfig(), store.DefaultConfig()
		stream.ExpireAfterMs, retained.RetentionMs = 5000, 5000
		for name, config := range map[string]store.Config{"expires": stream, "deleted": stream, "retained": retained} {
			_, err := n.CreateTopic(ctx, name, 1, config)
			check(t, err)
			_, err = storetest.Append(ctx, n, "", store.Append{Partition: store.Partition{Topic: name}, Batch: storetest.Texts("a")})
			check(t, err)
		}

		check(t, n.DeleteTopic(ctx, "deleted"))
		_, err := n.Trim(ctx, events, 0)
		check(t, err)
		time.Sleep(10 * minBaseAgeAfterErasure)

		_, err = n.Topic(ctx, "expires")
		bounds, _ := n.Bounds(ctx, store.Partition{Topic: "retained"})
		if store.CodeOf(err) != store.CodeUnknownTopic || bounds.Earliest != 1 {
			t.Fatalf("the stream's lookup gets %v, and retention has left %+v; want both deleted", err, bounds)
		}
		if got := w.names(basePrefix); !slices.Equal(got, bases) {
			t.Errorf("the bases %v have become %v, want no new one", bases, got)
		}
	})
}
