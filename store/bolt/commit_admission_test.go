package bolt_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// These constants repeat the engine's limits on admission to its queue. The tests derive their counts from them.
const (
	// A request's work is its bytes, plus workPerRow for each row that it writes. It is slow if its work exceeds
	// 512 KiB, or if it needs a commit group of its own.
	workPerRow = 4 << 10

	maxSlowRequests     = 4       // of all principals together
	maxSlowPerPrincipal = 2       // of one principal
	maxWorkPerPrincipal = 8 << 20 // in one principal's appends and commits that are not slow
)

// callerFunc is a store.Caller whose function decides whether it may still commit.
type callerFunc func() error

func (c callerFunc) StillMay(*store.Unit) error { return c() }

// TestSlowCommitsDoNotDelayAppends checks that appends do not wait behind any number of units that commit many
// positions.
func TestSlowCommitsDoNotDelayAppends(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{QueueLength: maxSlowRequests + 1}) // the last place is for the append
	p := r.createTopic("t", nil)
	release := r.Block()

	// The first commit of a consumer counts as two rows here, so 101 of them make a unit slow. Each unit has its own
	// consumers. Otherwise a unit that starts late would count as quick, and could overfill the queue.
	var commits errgroup.Group
	for unit := range 10 {
		commits.Go(func() error {
			var u store.Unit
			for i := range 101 {
				u.Positions = append(u.Positions, store.PositionCommit{Partition: p, Consumer: fmt.Sprint("c", unit, "-", i)})
			}
			_, err := r.Commit(ctx, u)
			return err
		})
	}

	// The request with which Block stops the commit loop is slow too, but has left the queue.
	const slowQueued = maxSlowRequests - 1
	r.waitUntil("some are queued", func() bool { return r.Queued() >= slowQueued })
	last := r.startAppend(plain(p, 1))
	r.waitUntil("the append is queued", func() bool { return r.Queued() == slowQueued+1 })

	release()
	if err := errors.Join(commits.Wait(), <-last); err != nil {
		t.Error(err)
	}
}

// TestLargeAppendsTakeTurns checks that a principal that sends many large appends at once leaves space in the queue for
// others, and does not delay them for long.
func TestLargeAppendsTakeTurns(t *testing.T) {
	t.Parallel()
	const slowSize, quickSize = 600 << 10, 500 << 10 // above and below the 512 KiB from which a request is slow
	queuedBySize := map[int]int{
		slowSize:  maxSlowPerPrincipal,
		quickSize: maxWorkPerPrincipal / (quickSize + workPerRow),
	}

	for size, queued := range queuedBySize {
		r := newRig(t, bolt.Options{QueueLength: queued + 2})
		p := r.createTopic("t", nil)
		release := r.Block()
		var all sync.WaitGroup

		// The engine checks a caller's access when it admits the request to the queue.
		var accessChecks atomic.Int64
		countingCaller := callerFunc(func() error { accessChecks.Add(1); return nil })
		send := func(principal string, size int) {
			all.Go(func() {
				if _, err := r.Commit(ctx, store.Unit{
					Principal: principal, Appends: []store.Append{plain(p, size)}, Caller: countingCaller,
				}); err != nil {
					t.Errorf("Commit of %s = %v, want success", principal, err)
				}
			})
		}

		for range 40 {
			send("greedy", size)
		}
		r.waitUntil("some are queued", func() bool { return r.Queued() >= queued })
		send("modest", 1)
		r.waitUntil("one more is queued", func() bool { return r.Queued() >= queued+1 })
		if n := accessChecks.Load(); n != int64(queued+1) {
			t.Errorf("appends of %d bytes: %d callers were checked, want only the %d that are queued", size, n, queued+1)
		}

		release()
		all.Wait()
	}
}

// TestShareOfTheQueue checks that short requests count against a principal's share by the work that they cause, and for
// as long as they are queued.
func TestShareOfTheQueue(t *testing.T) {
	t.Parallel()
	const partitions, rowsPerUnit = 200, 100
	var appends, commits store.Unit
	for n := range rowsPerUnit {
		p := store.Partition{Topic: "t", Number: n}
		appends.Appends = append(appends.Appends, plain(p, 1))
		commits.Positions = append(commits.Positions, store.PositionCommit{Partition: p, Consumer: "old"})
	}

	// The appends' few bytes are too little to change how many units fit.
	const unitsPerShare = maxWorkPerPrincipal / (rowsPerUnit * workPerRow)

	// A new consumer needs a row for each partition, which makes its first commit slow.
	newConsumer := store.Unit{Positions: []store.PositionCommit{{Partition: store.Partition{Topic: "t"}, Consumer: "new"}}}
	for _, c := range []struct {
		unit   store.Unit
		queued int
	}{{appends, unitsPerShare}, {commits, unitsPerShare}, {newConsumer, maxSlowPerPrincipal}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, bolt.Options{})
			_, errTopic := r.CreateTopic(ctx, "t", partitions, store.DefaultConfig())
			if _, err := r.Commit(ctx, commits); err != nil || errTopic != nil {
				t.Fatal(errTopic, err)
			}

			release := r.Block()
			defer release()
			c.unit.Principal = "greedy"

			// Each caller hangs up once its request is queued, or waits for admission.
			for range 50 {
				gone, hangUp := context.WithCancel(ctx)
				go r.Commit(gone, c.unit) //nolint:errcheck // nobody waits for it
				synctest.Wait()
				hangUp()
			}

			if n := r.Queued(); n != c.queued {
				t.Errorf("%d requests are queued, want %d", n, c.queued)
			}
		})
	}
}

// TestSlowRequestsTakeTurns checks that a principal that sends many slow requests at once does not delay others.
func TestSlowRequestsTakeTurns(t *testing.T) {
	t.Parallel()
	const (
		atOnce = 100
		ttl    = time.Minute
		// The other principal waits only for the few requests that are queued already, and not for all of them.
		maxStepsWaited = atOnce / 10
	)

	claim := func(r *rig, principal, consumer string) store.Lease {
		leases, err := r.Claim(store.OnBehalf(ctx, principal, nil),
			store.Claim{Topic: "t", Consumer: consumer, Member: "m", Principal: principal, MaxPartitions: 1, TTL: ttl})
		if err != nil || len(leases) != 1 {
			t.Errorf("Claim = %+v, %v; want one lease", leases, err)
			return store.Lease{}
		}
		return leases[0]
	}

	asGreedy := store.OnBehalf(ctx, "greedy", nil)
	for what, greedy := range map[string]func(r *rig, name string) error{
		"claims":                 func(r *rig, name string) error { claim(r, "greedy", name); return nil },
		"deletions of consumers": func(r *rig, name string) error { return r.DeleteConsumer(asGreedy, "t", name, "greedy") },
		"names": func(r *rig, name string) error {
			_, _, err := r.ClaimName(asGreedy, "new-"+name, "greedy")
			return err
		},
		"deletions of names": func(r *rig, name string) error { return r.DeleteName(asGreedy, name, "greedy") },
	} {
		synctest.Test(t, func(t *testing.T) {
			// The engine reads the clock in each commit group. The clock advances by one second with each reading, and
			// blocks while the gate is closed.
			gate, steps, began := make(chan struct{}, 1), 0, time.Now()
			r := newRig(t, bolt.Options{Now: func() time.Time {
				gate <- struct{}{}
				defer func() { <-gate }()
				steps++
				return began.Add(time.Duration(steps) * time.Second)
			}})

			r.mustAppend(store.Append{Partition: r.createTopic("t", nil), Batch: storetest.Texts("x")})

			// Create the consumers and names that the greedy requests claim or delete.
			for n := range atOnce {
				claim(r, "greedy", fmt.Sprint(n))
				if _, _, err := r.ClaimName(ctx, fmt.Sprint(n), "greedy"); err != nil {
					t.Error(err)
				}
			}

			gate <- struct{}{} // closes the gate
			before := steps
			for n := range atOnce {
				go func() {
					if err := greedy(r, fmt.Sprint(n)); err != nil {
						t.Error(err)
					}
				}()
			}

			synctest.Wait()
			var lease store.Lease
			go func() { lease = claim(r, "modest", "c") }()
			synctest.Wait()
			<-gate // opens it
			synctest.Wait()

			// The lease's expiry tells at which step it was granted.
			grantedAt := int(lease.ExpiresAt.Add(-ttl).Sub(began).Seconds())
			if waited := grantedAt - before; waited > maxStepsWaited {
				t.Errorf("%s: another principal waited for %d steps of %d, want at most %d",
					what, waited, steps-before, maxStepsWaited)
			}

			hasOwnGroup := what != "claims" // claims share a commit group, and so a step
			if hasOwnGroup && steps < before+atOnce {
				t.Errorf("%s: the requests took %d steps, want at least %d", what, steps-before, atOnce)
			}
		})
	}
}

// TestRefusedWhenItsTurnComes checks that a unit whose principal has lost its access changes nothing.
func TestRefusedWhenItsTurnComes(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p, revoked := r.createTopic("t", nil), errors.New("revoked")
	caller := callerFunc(func() error { return revoked })

	_, err := r.Commit(ctx, store.Unit{Appends: []store.Append{plain(p, 1)}, Caller: caller})
	if !errors.Is(err, revoked) {
		t.Errorf("Commit = %v, want %v", err, revoked)
	}
	if b, _ := r.Bounds(ctx, p); b.HighWatermark != 0 {
		t.Errorf("%d records are stored, want none", b.HighWatermark)
	}
}

// TestRevokedCallerChangesNothing checks that every kind of change is refused once its caller has lost access. All
// changes can wait long for their turn, not only appends.
func TestRevokedCallerChangesNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	r.mustAppend(store.Append{Partition: p, Batch: storetest.Texts("x")})
	claim := store.Claim{Topic: "t", Consumer: "c", Member: "m", Principal: "alice", MaxPartitions: 1, TTL: time.Minute}
	_, claimErr := r.Claim(ctx, claim)
	if _, _, err := r.ClaimName(ctx, "n", "alice"); err != nil || claimErr != nil {
		t.Fatal(err, claimErr)
	}

	before := r.Stats().Commits
	revoked := callerFunc(func() error { return store.Errorf(store.CodeForbidden, "revoked") })
	late := store.OnBehalf(ctx, "alice", revoked)

	_, claimErr = r.Claim(late, claim)
	_, _, nameErr := r.ClaimName(late, "n", "alice")
	_, trimErr := r.Trim(late, p, 1)
	for i, err := range []error{
		claimErr, nameErr, trimErr, r.DeleteName(late, "n", "alice"), r.DeleteConsumer(late, "t", "c", "alice"),
		r.DeleteTopic(late, "t"),
	} {
		if store.CodeOf(err) != store.CodeForbidden {
			t.Errorf("change %d = %v, want forbidden", i, err)
		}
	}

	if n := r.Stats().Commits - before; n > 0 {
		t.Errorf("%d groups were written, want none", n)
	}
}
