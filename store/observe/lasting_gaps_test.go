package observe_test

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/observe"
)

// leaveGap stores sequence 0 of a new producer. Its sequence 3 then waits in vain for 1 and 2.
func (r *rig) leaveGap() (pid int64) {
	r.t.Helper()
	pid = r.newProducer()
	r.wantCommit("", appendOf(p, pid, 0, 0, "a", 1))
	r.wantCommitWith(r.t.Context(), store.CodeOutOfOrderSequence, appendOf(p, pid, 0, 3, "a", 1))
	return pid
}

func (r *rig) expectGapsAfter(wait time.Duration, passing, lasting int64) {
	r.t.Helper()
	time.Sleep(wait)
	synctest.Wait()

	got, logged := r.Counts(), int64(strings.Count(r.log.String(), "records are missing"))
	if got.PassingGaps != passing || got.LastingGaps != lasting || logged != lasting {
		r.t.Errorf("%d gaps are passing, %d lasting and %d logged; want %d passing, and %d lasting and logged",
			got.PassingGaps, got.LastingGaps, logged, passing, lasting)
	}
}

func TestGapThatIsClosedInTimeIsPassing(t *testing.T) {
	for name, closeGap := range map[string]func(r *rig, pid int64) error{
		"by its batches": func(r *rig, pid int64) error {
			r.wantCommit("", appendOf(p, pid, 0, 1, "a", 2))
			return nil
		},
		"by a new epoch": func(r *rig, pid int64) error {
			r.wantCommit("", appendOf(p, pid, 1, 0, "a", 1))
			return nil
		},
		"through another gateway": func(r *rig, pid int64) error {
			_, err := r.Unwrap().Commit(r.t.Context(), store.Unit{Appends: []store.Append{appendOf(p, pid, 0, 1, "a", 2)}})
			return err
		},
		"with its topic": func(r *rig, _ int64) error {
			topics, _ := store.As[store.Topics](r.Engine)
			return topics.DeleteTopic(r.t.Context(), p.Topic)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				pid := r.leaveGap()
				time.Sleep(25 * time.Second)

				if err := closeGap(r, pid); err != nil {
					r.t.Fatal(err)
				}

				r.expectGapsAfter(time.Minute, 1, 0)
			})
		})
	}
}

func TestGapThatStaysOpenIsLasting(t *testing.T) {
	withRig(t, func(r *rig) {
		pid := r.leaveGap()
		r.wantCommit("", appendOf(p, pid, 0, 1, "a", 1)) // sequence 2 is still missing

		r.expectGapsAfter(29*time.Second, 0, 0)
		r.expectGapsAfter(2*time.Second, 0, 1)

		r.wantCommitWith(r.t.Context(), store.CodeOutOfOrderSequence, appendOf(p, pid, 0, 3, "a", 1))
		r.expectGapsAfter(time.Minute, 0, 1)
	})
}

// keepOpen is an engine that survives the Close of its wrapper.
type keepOpen struct{ store.Engine }

func (keepOpen) Close() error { return nil }

func (e keepOpen) Unwrap() store.Engine { return e.Engine }

func TestYoungGapIsWatchedAfterARestart(t *testing.T) {
	withRig(t, func(r *rig) {
		inner, file := keepOpen{r.Unwrap()}, filepath.Join(t.TempDir(), "gaps.json")
		restart := func() {
			r.Engine = observe.New(inner, slog.New(slog.NewTextHandler(&r.log, nil)), file)
		}
		restart()
		r.leaveGap()

		if err := r.Close(); err != nil {
			r.t.Fatal(err)
		}
		r.expectGapsAfter(time.Minute, 0, 0)

		restart()
		r.expectGapsAfter(time.Minute, 0, 1)
	})
}
