package bolt_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

func keyedUnit(p store.Partition, key, value string) store.Unit {
	return store.Unit{Key: &store.Key{Text: key}, Appends: []store.Append{{Partition: p, Batch: storetest.Texts(value)}}}
}

// commitEach returns for each write its offset, "duplicate", or its error's code.
func (r *rig) commitEach(ctx context.Context, units ...store.Unit) (outcomes []string) {
	results, err := r.CommitEach(ctx, units)
	if err != nil {
		r.t.Error(err)
	}

	for _, result := range results {
		switch {
		case errors.Is(result.Err, context.Canceled):
			outcomes = append(outcomes, "canceled")
		case result.Err != nil:
			outcomes = append(outcomes, string(store.CodeOf(result.Err)))
		case result.Acks[0].Duplicate:
			outcomes = append(outcomes, "duplicate")
		default:
			outcomes = append(outcomes, strconv.FormatInt(result.Acks[0].BaseOffset, 10))
		}
	}
	return outcomes
}

// refusedCaller has lost its permissions.
type refusedCaller struct{}

func (refusedCaller) StillMay(*store.Unit) error { return store.Errorf(store.CodeForbidden, "revoked") }

func TestCommitEachGivesEveryWriteItsOwnResult(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	revoked := keyedUnit(p, "revoked", "x")
	revoked.Caller = refusedCaller{}

	got := r.commitEach(ctx,
		keyedUnit(p, "a", "x"), keyedUnit(p, "a", "x"), keyedUnit(p, "a", "y"), revoked,
		keyedUnit(store.Partition{Topic: "missing"}, "b", "x"), keyedUnit(p, "b", "x"),
		keyedUnit(p, "slow", strings.Repeat("x", 600<<10)),
	)

	want := []string{"0", "duplicate", "key-reused", "forbidden", "unknown-topic", "1", "2"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	r.restart(r.crash)
	if got := r.commitEach(ctx, keyedUnit(p, "b", "x")); got[0] != "duplicate" {
		t.Errorf("after a crash, a retry is %s, want a duplicate", got[0])
	}
}

func TestCommitEachStopsWaitingWhenItsContextEnds(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	connected, hangUp := context.WithCancel(ctx)
	release, outcomes := r.Block(), make(chan []string)

	go func() { outcomes <- r.commitEach(connected, keyedUnit(p, "a", "x"), keyedUnit(p, "b", "x")) }()
	r.waitUntil("both writes are queued", func() bool { return r.Queued() == 2 })
	hangUp()

	if got := <-outcomes; !slices.Equal(got, []string{"canceled", "canceled"}) {
		t.Errorf("got %q, want both canceled", got)
	}
	release()
	if got := r.commitEach(ctx, keyedUnit(p, "a", "x")); got[0] != "0" {
		t.Errorf("the next write is %s, want offset 0", got[0])
	}
}

// The calls together need more than their principal's share of the queue.
func TestCommitEachOfOnePrincipalNeverDeadlocks(t *testing.T) {
	t.Parallel()
	const calls, writes = 24, 256
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)

	var running sync.WaitGroup
	for call := range calls {
		units := make([]store.Unit, writes)
		for i := range units {
			units[i] = keyedUnit(p, strconv.Itoa(call*writes+i), "x")
			units[i].Principal = "busy"
		}
		running.Go(func() { r.commitEach(ctx, units...) })
	}
	running.Wait()

	if got := r.bounds(p).HighWatermark; got != calls*writes {
		t.Errorf("%d records are stored, want %d", got, calls*writes)
	}
}

func TestCommitEachWaitsForSpaceInTheQueue(t *testing.T) {
	t.Parallel()
	const calls, writes = 10, 6
	r := newRig(t, bolt.Options{QueueLength: 16})
	p := r.createTopic("t", nil)
	release := r.Block()

	var all sync.WaitGroup
	for call := range calls {
		units := make([]store.Unit, writes)
		for i := range units {
			units[i] = keyedUnit(p, strconv.Itoa(call*writes+i), "x")
		}
		all.Go(func() {
			if got := r.commitEach(ctx, units...); slices.Contains(got, string(store.CodeOverloaded)) {
				t.Errorf("outcomes = %v, want every write stored", got)
			}
		})
	}
	r.waitUntil("two calls are queued", func() bool { return r.Queued() >= 2*writes })

	single := r.startAppend(plain(p, 1))
	r.waitUntil("a single append is queued too", func() bool { return r.Queued() > 2*writes })
	release()
	all.Wait()

	if err := <-single; err != nil {
		t.Errorf("single append = %v, want success", err)
	}
	if end := r.bounds(p).HighWatermark; end != calls*writes+1 {
		t.Errorf("the partition ends at %d, want %d", end, calls*writes+1)
	}
}
