package observe_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/observe"
	"github.com/oncelog/oncelog/store/storetest"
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

func (r *rig) wantSuperseded(first, end int64) {
	r.t.Helper()
	r.wantAwaitedResend(first, end)
	if got := r.Troubles(); len(got) != 1 || !got[0].IsSuperseded() {
		r.t.Errorf("Troubles = %+v, want one that a new epoch has superseded", got)
	}
}

// failAndGoOn sends the sequences from first to first+3. The first is too large, so the others are refused.
func (r *rig) failAndGoOn(pid, epoch, first int64) {
	r.t.Helper()
	r.wantCommit(store.CodeTooLarge, appendOf(p, pid, epoch, first, strings.Repeat("x", 1<<20), 1))
	for seq := first + 1; seq <= first+3; seq++ {
		r.wantCommitWith(r.t.Context(), store.CodeOutOfOrderSequence, appendOf(p, pid, epoch, seq, "a", 1))
	}
}

func TestRefusedBatchesStayMissingWhenTheirGapIsFilled(t *testing.T) {
	withRig(t, func(r *rig) {
		pid := r.fillGapOnly()
		r.wantAwaitedResend(2, 5)

		r.wantCommit("", appendOf(p, pid, 0, 2, "a", 2))
		r.expectGapsAfter(time.Hour, 1, 0)
		r.wantAwaitedResend(4, 5)

		r.wantCommit("", appendOf(p, pid, 0, 4, "a", 1))
		if got := r.Troubles(); len(got) != 1 || !got[0].Over || got[0].ExpectedSeq != 1 || got[0].Producer.BaseSeq != 2 {
			t.Errorf("Troubles = %+v, want only the closed gap of sequence 1", got)
		}
	})
}

func TestRefusedBatchesStayMissingWhenTheFailedOneIsStored(t *testing.T) {
	for name, retryAfter := range map[string]time.Duration{"at once": 0, "after the gap has become lasting": time.Minute} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(r *rig) {
				pid := r.newProducer()
				r.failAndGoOn(pid, 0, 0)
				time.Sleep(retryAfter)
				r.wantCommitWith(r.t.Context(), store.CodeOutOfOrderSequence, appendOf(p, pid, 0, 1, "a", 1))

				r.wantCommit("", appendOf(p, pid, 0, 0, "a", 1))
				r.wantAwaitedResend(1, 4)

				r.wantCommit("", appendOf(p, pid, 0, 1, "a", 3))
				r.expectOpenTroubles(0)
			})
		})
	}
}

// failOnce is an engine that is overloaded for its first write.
type failOnce struct {
	store.Engine
	hasFailed bool
}

func (e *failOnce) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	if !e.hasFailed {
		e.hasFailed = true
		return nil, store.Errorf(store.CodeOverloaded, "try again")
	}
	return e.Engine.Commit(ctx, u)
}

func TestProducerGetsTimeToResendAfterARetryableFailure(t *testing.T) {
	withRig(t, func(r *rig) {
		r.Engine = observe.New(&failOnce{Engine: r.Engine.Engine}, slog.New(slog.DiscardHandler), "")
		pid := r.newProducer()
		r.wantCommit(store.CodeOverloaded, appendOf(p, pid, 0, 0, "a", 1))
		r.wantCommitWith(r.t.Context(), store.CodeOutOfOrderSequence, appendOf(p, pid, 0, 1, "a", 1))

		r.wantCommit("", appendOf(p, pid, 0, 0, "a", 1))
		r.expectOpenTroubles(0)

		r.expectGapsAfter(time.Minute, 1, 0)
		r.wantAwaitedResend(1, 2)
	})
}

func TestNewEpochLeavesAReportOfTheRefusedBatches(t *testing.T) {
	withRig(t, func(r *rig) {
		pid := r.fillGapOnly()

		r.wantCommit("", appendOf(p, pid, 1, 0, "a", 9))

		r.expectGapsAfter(time.Hour, 1, 0)
		r.wantSuperseded(2, 5)
		time.Sleep(24 * time.Hour)
		r.expectOpenTroubles(0)
	})
}

func TestSupersededGapsNeitherCrowdOutNorHideARealOne(t *testing.T) {
	withRig(t, func(r *rig) {
		const epochs = 20
		pid := r.newProducer()
		for epoch := range int64(epochs) {
			r.wantCommit("", appendOf(p, pid, epoch, 0, "a", 1))
			r.failAndGoOn(pid, epoch, 1)
		}

		r.wantCommit("", appendOf(p, pid, epochs, 0, "a", 1))
		r.wantCommitWith(r.t.Context(), store.CodeOutOfOrderSequence, appendOf(p, pid, epochs, 7, "a", 1))
		r.wantCommit("", appendOf(p, pid, epochs+1, 0, "a", 1))
		r.failAndGoOn(pid, epochs+1, 1)
		r.wantCommit("", appendOf(p, pid, epochs+2, 0, "a", 1))

		if got := r.Troubles(); len(got) != 2 || got[0].IsSuperseded() || got[0].Producer.Epoch != epochs {
			t.Errorf("Troubles = %+v, want the gap of epoch %d, and the newest superseded one", got, epochs)
		}
	})
}

// The batch with the records b and c is refused, and a is stored. Then the name is claimed again.
func TestNamedProducerGoesOnAfterItsRefusedBatches(t *testing.T) {
	for records, wantOpen := range map[string]int{"bc": 0, "b": 1, "de": 1} {
		t.Run(records, func(t *testing.T) {
			withRig(t, func(r *rig) {
				send := func(want store.Code, till store.NamedProducer, seq int64, letters string) {
					a := appendOf(p, till.ID, till.Epoch, seq, "", 1)
					a.Batch = storetest.Texts(strings.Split(letters, "")...)
					r.wantCommitWith(r.t.Context(), want, a)
				}
				till := r.claim("till")
				send(store.CodeOutOfOrderSequence, till, 1, "bc")
				send("", till, 0, "a")

				send("", r.claim("till"), 1, records)

				r.expectGapsAfter(time.Minute, 1, 0)
				r.expectOpenTroubles(wantOpen)
			})
		})
	}
}

func TestNamedProducerRaisesNoAlarmWithASecondFailedBatch(t *testing.T) {
	withRig(t, func(r *rig) {
		for seq := range int64(2) {
			till := r.claim("till")
			r.wantCommit("", appendOf(p, till.ID, till.Epoch, seq, "a", 1))
			r.failAndGoOn(till.ID, till.Epoch, seq+1)
		}

		r.expectGapsAfter(time.Minute, 2, 0)
	})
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
