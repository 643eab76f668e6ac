package bolt_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/internal/tails"
	"github.com/oncelog/oncelog/store/storetest"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

// This file has the parts of TestPowerLoss that only its runs with tails need.

var powerTails = tails.Limits{Budget: 6 << 10, FlushBytes: 4 << 10, MaxFlushes: 2}

// useTails does each thing to a tail once, because the random operations of a short run may not.
func (run *powerRun) useTails() {
	p := store.Partition{Topic: powerTopic}
	add := func(size int) {
		text := fmt.Sprint(len(run.ops), strings.Repeat("t", size))
		run.succeed(run.append(store.Append{Partition: p, Batch: storetest.Texts(text, "second")}))
	}
	newTail := func() (lastOffset int64) {
		add(int(powerTails.FlushBytes))
		run.saveOnBothSides()
		add(1)
		run.saveOnBothSides()
		return run.bounds(p).HighWatermark - 1
	}

	newTail()
	for range 24 {
		add(1)
	}
	run.saveOnBothSides()

	run.succeed(run.erase(p, newTail()))
	run.succeed(run.Tidy(ctx))
	run.askStandbyTo(func(f *bolt.Follower) error { return f.Tidy(ctx) })
	run.succeed(run.trim(p, newTail()))

	newTail()
	run.succeed(run.backUp())

	newTail()
	run.askStandbyTo(run.failStandbyCheckpoint)
	add(1)
	run.fs.Inject(noRoomInFile(0))
	run.coverage.note(sawFailedCheckpoint, run.Checkpoint() != nil && run.Tails().Tails > 0)
	run.fs.Inject(slowSyncs)
	run.succeed(run.Checkpoint())
}

func (run *powerRun) saveOnBothSides() {
	run.succeed(run.Checkpoint())
	run.askStandbyTo((*bolt.Follower).Checkpoint)
}

// askStandbyTo notes a step for the standby to take once it has followed the log up to here.
func (run *powerRun) askStandbyTo(step func(*bolt.Follower) error) {
	if run.replica == nil {
		return
	}

	run.replica.mu.Lock()
	defer run.replica.mu.Unlock()
	slot := len(run.replica.groups)
	run.standbySteps[slot] = append(run.standbySteps[slot], step)
}

func (run *powerRun) failStandbyCheckpoint(f *bolt.Follower) error {
	run.fs.Inject(noRoomInFile(0))
	run.coverage.note(sawFailedCheckpoint, f.Checkpoint() != nil && f.Tails().Tails > 0)
	run.fs.Inject()
	return f.Checkpoint()
}

// recordStandby replaces the record with that of a standby that follows the whole run. It mostly flushes at other
// moments than the primary did.
func (run *powerRun) recordStandby(t *testing.T) {
	t.Helper()
	run.fs, run.coverage = faultfs.New(t), &tailCoverage{}
	run.fs.Record()

	dir := filepath.Join(run.fs.Dir, "data")
	run.succeed(run.replica.base.load(dir))
	run.standbyLoadedAt = run.fs.Position()
	f, err := bolt.OpenFollower(dir, run.opts)
	run.succeed(err)

	for slot := 1; slot <= len(run.replica.groups); slot++ {
		run.succeed(f.Follow(bolt.Place{Slot: uint64(slot)}, run.replica.groups[slot-1:slot], nil))
		for _, step := range run.standbySteps[slot] {
			run.succeed(step(f))
		}

		if slot%50 == 0 {
			run.succeed(f.Tidy(ctx))
		} else if slot%5 == 0 {
			run.succeed(f.Checkpoint())
		}
	}

	run.succeed(f.Close())
	run.coverage.addFlushes(f.Tails())
	run.coverage.expect(t, sawSizeFlush, sawBudgetFlush, sawRemovalFlush, sawFailedCheckpoint)
	run.collectEvents()
}

// catchUp lets the image of a standby follow the rest of the log, and returns a copy of the log for it to lead.
func (e *image) catchUp(dir string, o bolt.Options) *memoryLog {
	log := &memoryLog{first: e.run.replica.first, groups: slices.Clone(e.run.replica.groups)}
	if err := log.tryToFollow(dir, o); err != nil {
		e.fault("follow: %v", err)
	}
	return log
}
