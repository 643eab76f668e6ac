package replica

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// zero fills an object with zeros, as a power cut does to a file that was not synced.
func (w *world) zero(name string) { w.replace(name, make([]byte, len(w.content(name)))) }

// wantRestored restores the bucket's latest state, and checks the topic's values.
func (w *world) wantRestored(t *testing.T, want ...string) {
	t.Helper()
	w.wantRestoredAt(t, time.Time{}, want...)
}

func (w *world) wantRestoredAt(t *testing.T, at time.Time, want ...string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	_, err := Restore(t.Context(), w, dir, at, Options{Engine: bolt.Options{DiskReserve: -1}})
	check(t, err)
	wantValues(t, openPlain(t, dir), want...)
}

// duringOutage calls change while the bucket is away for the given time, and returns once an append has succeeded.
func (n *node) duringOutage(length time.Duration, value string, change func()) {
	n.setNetwork(unreachable)
	change()
	adding := n.startAdd(value)
	time.Sleep(length)

	n.setNetwork(nil)
	_ = adding.result() // a long outage fails it
	time.Sleep(time.Second)
	n.add(value)
}

func TestWriterMendsTheBucketAfterItsPowerCut(t *testing.T) {
	t.Parallel()
	harms := map[string]func(w *world, lastSlot uint64){
		"the last object holds zeros":  func(w *world, last uint64) { w.zero(logObjectName(last)) },
		"an earlier one holds zeros":   func(w *world, last uint64) { w.zero(logObjectName(last - 3)) },
		"the writer's fence has zeros": func(w *world, _ uint64) { w.zero(logObjectName(1)) },
		"an object is empty":           func(w *world, last uint64) { w.replace(logObjectName(last-1), []byte{}) },
		"an object is missing":         func(w *world, last uint64) { w.replace(logObjectName(last-1), nil) },
		"the base holds zeros":         func(w *world, _ uint64) { w.zero(w.names(basePrefix)[0]) },
		"the base is missing":          func(w *world, _ uint64) { w.replace(w.names(basePrefix)[0], nil) },
	}
	for name, harm := range harms {
		for _, outage := range []time.Duration{2 * time.Second, 10 * time.Minute} {
			t.Run(name+" after "+outage.String(), func(t *testing.T) {
				t.Parallel()
				simulate(t, func(t *testing.T, w *world) {
					n := w.writer()
					n.add("a", "b")
					time.Sleep(22 * time.Second)

					n.duringOutage(outage, "c", func() { harm(w, n.server.ReplicaStatus().Slot) })
					time.Sleep(20 * time.Minute)

					w.wantRestored(t, "a", "b", "c")
					if problem := n.server.ReplicaStatus().BaseError; problem != "" {
						t.Errorf("the mended bucket is reported as %q, want no problem", problem)
					}
				})
			})
		}
	}
}

// The damaged object is older than the writer's last checkpoint, so the restart does not replay it.
func TestNewWriterMendsTheBucket(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		first := w.writer()
		time.Sleep(time.Hour)
		first.add("a")
		slotOfA := first.server.ReplicaStatus().Slot
		first.add("b", "c")
		check(t, first.stop())

		w.zero(logObjectName(slotOfA))
		time.Sleep(24 * time.Hour)
		w.lead(inDir(first.dir))
		time.Sleep(time.Minute)

		w.wantRestored(t, "a", "b", "c")
	})
}

func TestDamageIsReportedUntilItIsMended(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer()
		n.add("a")
		time.Sleep(3 * time.Second)
		damaged := logObjectName(n.server.ReplicaStatus().Slot)

		n.setNetwork(unreachable)
		w.zero(damaged)
		time.Sleep(time.Minute)
		n.setNetwork(func(_ context.Context, r bucket.Request, do func() error) error {
			if r.Method == "Upload" {
				return errors.New("no space left")
			}
			return do()
		})
		time.Sleep(5 * time.Second)

		if problem := n.server.ReplicaStatus().BaseError; !strings.Contains(problem, damaged) {
			t.Errorf("the status has the problem %q, want it to name %s", problem, damaged)
		}
	})
}

func TestWriterStopsIfTheFirstObjectIsDamaged(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer()
		time.Sleep(3 * time.Second)

		n.setNetwork(unreachable)
		w.zero(logObjectName(0))
		time.Sleep(time.Minute)
		n.setNetwork(nil)
		time.Sleep(time.Minute)

		wantErr(t, n.stop(), ErrDamaged)
	})
}

// A healthy bucket fails a request now and then, which must not cost a download.
func TestSingleFailedRequestsCauseNoAudit(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer()
		time.Sleep(time.Minute)

		var creates, audits atomic.Int32
		n.setNetwork(func(_ context.Context, r bucket.Request, do func() error) error {
			if r.Method == "Create" && creates.Add(1)%3 == 0 {
				return errors.New("internal error")
			}
			if r.Method == "Get" && strings.HasPrefix(r.Name, basePrefix) {
				audits.Add(1)
			}
			return do()
		})
		n.add("a", "b", "c", "d")
		time.Sleep(10 * time.Minute)

		if audits.Load() > 0 {
			t.Errorf("the writer has downloaded the base %d times, want never", audits.Load())
		}
	})
}

func TestAuditDownloadsOnlyRecentObjects(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		first := w.writer()
		time.Sleep(time.Hour)
		check(t, first.stop())

		var logReads, baseReads atomic.Int32
		w.lead(inDir(first.dir), via(func(_ context.Context, r bucket.Request, do func() error) error {
			if r.Method == "Get" && strings.HasPrefix(r.Name, basePrefix) {
				baseReads.Add(1)
			} else if r.Method == "Get" && strings.HasPrefix(r.Name, logPrefix) {
				logReads.Add(1)
			}
			return do()
		}))
		time.Sleep(time.Second)

		if logReads.Load() > 60 || baseReads.Load() > 0 {
			t.Errorf("the restart has read %d of 720 log objects and %d bases, want at most 60 and none",
				logReads.Load(), baseReads.Load())
		}
	})
}

// A power cut damages everything that was written shortly before it, which can include a base and the log object in
// its slot.
func TestBaseFromJustBeforeAPowerCutBlocksNeitherCleanUpNorRestores(t *testing.T) {
	t.Parallel()
	harms := map[string]func(w *world, name string){
		"zeros":   (*world).zero,
		"missing": func(w *world, name string) { w.replace(name, nil) },
	}
	for name, harm := range harms {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *world) {
				const keep = time.Hour
				n := w.writer(func(_ *node, o *Options) { o.logBytesPerBase, o.Keep = 100*objectOverheadBytes, keep })
				n.add("a")
				time.Sleep(time.Minute)
				beforeDamage := time.Now()

				for len(w.names(basePrefix)) < 2 {
					time.Sleep(time.Second)
				}
				unusable, _ := parseBaseBackupEntry(bucket.Entry{Name: w.names(basePrefix)[1]})
				time.Sleep(12 * time.Second)

				n.duringOutage(time.Minute, "b", func() {
					w.zero(unusable.objectName())
					for slot := unusable.objectNumber; slot <= n.server.ReplicaStatus().Slot; slot++ {
						harm(w, logObjectName(slot))
					}
				})
				time.Sleep(time.Minute)

				w.wantRestoredAt(t, beforeDamage, "a")
				w.wantRestored(t, "a", "b")
				if problem := n.server.ReplicaStatus().BaseError; problem != "" {
					t.Errorf("the mended bucket is reported as %q, want no problem", problem)
				}

				time.Sleep(2 * keep)
				if slices.Contains(w.names(basePrefix), unusable.objectName()) {
					t.Error("the unusable base has outlasted the history, want it deleted")
				}
			})
		})
	}
}

func TestRestoreToAnEarlierTimeSkipsADamagedBase(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer(func(_ *node, o *Options) { o.logBytesPerBase = 100 * objectOverheadBytes })
		n.add("a")
		for len(w.names(basePrefix)) < 2 {
			time.Sleep(time.Second)
		}
		time.Sleep(12 * time.Second)
		beforeOutage := time.Now()
		time.Sleep(time.Second)

		n.duringOutage(time.Minute, "b", func() { w.zero(w.names(basePrefix)[1]) })
		time.Sleep(time.Minute)

		w.wantRestoredAt(t, beforeOutage, "a")
		w.wantRestored(t, "a", "b")
	})
}
