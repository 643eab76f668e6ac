package observe_test

import (
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/observe"
)

// fillGapOnly sends the sequences 0, 2, 3, 4 and 1, of which 2 to 4 are refused.
func (r *rig) fillGapOnly() (pid int64) {
	r.t.Helper()
	pid = r.newProducer()
	r.wantCommit("", appendOf(p, pid, 0, 0, "a", 1))
	for seq := int64(2); seq <= 4; seq++ {
		r.wantCommitWith(r.t.Context(), store.CodeOutOfOrderSequence, appendOf(p, pid, 0, seq, "a", 1))
	}
	r.wantCommit("", appendOf(p, pid, 0, 1, "a", 1))
	return pid
}

func (r *rig) wantAwaitedResend(first, end int64) {
	r.t.Helper()
	got := r.Troubles()
	if len(got) != 1 || got[0].Over || !got[0].AwaitsResend || got[0].ExpectedSeq != first || got[0].RefusedEnd != end {
		r.t.Errorf("Troubles = %+v, want one that awaits the sequences from %d to below %d", got, first, end)
	}
}

func TestRefusedBatchesStayMissingWhenTheirGapIsFilled(t *testing.T) {
	for name, last := range map[string]struct{ epoch, baseSeq int64 }{
		"until they are stored": {0, 4},
		"until a new epoch":     {1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				pid := r.fillGapOnly()
				r.wantAwaitedResend(2, 5)

				r.wantCommit("", appendOf(p, pid, 0, 2, "a", 2))
				r.expectGapsAfter(time.Hour, 1, 0)
				r.wantAwaitedResend(4, 5)

				r.wantCommit("", appendOf(p, pid, last.epoch, last.baseSeq, "a", 1))
				if got := r.Troubles(); len(got) != 1 || !got[0].Over || got[0].ExpectedSeq != 1 || got[0].Producer.BaseSeq != 2 {
					t.Errorf("Troubles = %+v, want only the closed gap of sequence 1", got)
				}
			})
		})
	}
}

func TestRefusedBatchesStayMissingThroughARestartAndAnotherGap(t *testing.T) {
	withRig(t, func(r *rig) {
		inner, file := keepOpen{r.Engine.Engine}, filepath.Join(t.TempDir(), "gaps.json")
		r.Engine = observe.New(inner, slog.New(slog.DiscardHandler), file)
		pid := r.fillGapOnly()

		if err := r.Close(); err != nil {
			r.t.Fatal(err)
		}
		r.Engine = observe.New(inner, slog.New(slog.DiscardHandler), file)
		r.wantAwaitedResend(2, 5)

		r.wantCommitWith(r.t.Context(), store.CodeOutOfOrderSequence, appendOf(p, pid, 0, 3, "a", 1))
		r.wantCommit("", appendOf(p, pid, 0, 2, "a", 2))
		r.wantAwaitedResend(4, 5)

		if err := r.Close(); err != nil {
			r.t.Fatal(err)
		}
	})
}

// A producer with many batches in flight always has a refused one to send again. That raises no finding until it stops.
func TestBatchesThatKeepOvertakingRaiseNoFinding(t *testing.T) {
	withRig(t, func(r *rig) {
		pid := r.newProducer()
		for seq := range int64(100) {
			r.wantCommit(store.CodeOutOfOrderSequence, appendOf(p, pid, 0, seq+1, "a", 1))
			r.wantCommit("", appendOf(p, pid, 0, seq, "a", 1))
			time.Sleep(time.Second)
			r.expectOpenTroubles(0)
		}

		time.Sleep(time.Minute)
		synctest.Wait()
		r.wantAwaitedResend(100, 101)
	})
}
