package bolt_test

import (
	"sync"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/tails"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

// noRoomInFile fails the given number of writes to the bbolt file, or all of them if that is 0.
func noRoomInFile(times int) faultfs.Fault {
	return faultfs.Fault{Kind: faultfs.Write, Path: "data/oncelog.db", Errno: syscall.ENOSPC, Times: times}
}

// These are the things that a long test must have done while tails existed.
const (
	sawSizeFlush        = "a flush for size"
	sawBudgetFlush      = "a flush for the budget"
	sawRemovalFlush     = "a flush for a removal"
	sawErasure          = "an erasure"
	sawTrim             = "a trim"
	sawBackup           = "a backup"
	sawFailedCheckpoint = "a failed checkpoint"
	sawCrash            = "a crash"
)

// tailCoverage counts them.
type tailCoverage struct {
	mu     sync.Mutex
	counts map[string]int64
}

func (c *tailCoverage) add(what string, n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.counts == nil {
		c.counts = map[string]int64{}
	}
	c.counts[what] += n
}

func (c *tailCoverage) note(what string, hasTails bool) {
	if hasTails {
		c.add(what, 1)
	}
}

// addFlushes counts the flushes of an engine that has stopped.
func (c *tailCoverage) addFlushes(st tails.Stats) {
	c.add(sawSizeFlush, st.Flushes[tails.ForSize])
	c.add(sawBudgetFlush, st.Flushes[tails.ForBudget])
	c.add(sawRemovalFlush, st.Flushes[tails.ForRemoval])
}

func (c *tailCoverage) expect(t *testing.T, all ...string) {
	t.Helper()
	t.Logf("with tails: %v", c.counts)
	for _, what := range all {
		if c.counts[what] == 0 {
			t.Errorf("the run never reached %s while tails existed", what)
		}
	}
}

func (c *tailCoverage) expectAll(t *testing.T) {
	t.Helper()
	c.expect(t, sawSizeFlush, sawBudgetFlush, sawRemovalFlush, sawErasure, sawTrim, sawBackup, sawFailedCheckpoint, sawCrash)
}

// leaveTail appends to a topic of its own until that has a tail, because random operations may have flushed all others.
func (r *rig) leaveTail() {
	r.t.Helper()
	p := store.Partition{Topic: "with-tail"}
	if _, err := r.Topic(ctx, p.Topic); err != nil {
		r.createTopic(p.Topic, nil)
	}

	r.waitUntil("there is a tail", func() bool {
		r.mustAppend(plain(p, 1))
		r.succeed(r.Checkpoint())
		return r.HasTail(p.Topic, 0)
	})
}
