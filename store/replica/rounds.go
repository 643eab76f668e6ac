package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
	"github.com/oncelog/oncelog/store/replica/internal/stall"
)

const (
	// heartbeat is the longest time without a new object, so that standbys can tell an idle writer from a dead one.
	heartbeat = 5 * time.Second
	// outageAfter is how long a round may make no progress before calls stop waiting for it.
	outageAfter = 5 * time.Second

	// A slot takes groups up to a size that follows the speed of the link, so that it is written within slowSlot. With all
	// of a backlog in one slot, no append would be answered for a long time, and standbys would take the writer for dead.
	slowSlot       = 3 * time.Second
	minSlotBytes   = 256 << 10
	firstSlotBytes = 4 << 20
	maxSlotBytes   = mostGroupBytes / 4
)

// errClosed ends the rounds of a writer that has stopped in good order.
var errClosed = errors.New("the store is closed")

// rounds copies the groups of a store to the log, one round at a time. A round puts the waiting groups into the next slot.
// If only results are waiting, it makes sure that the next slot is empty. Either way, its success shows that nobody had
// taken over when it began. It implements [bolt.Replica].
type rounds struct {
	remote *remote
	author author
	every  time.Duration
	work   chan struct{}   // wakes the loop
	life   context.Context //nolint:containedctx // ends with the rounds; its cause says why
	stop   context.CancelCauseFunc
	ended  chan struct{} // closed when the loop has returned

	slotBytes int // how much a slot may take; only the loop uses it

	mu      sync.RWMutex
	changed chan struct{} // closed and replaced when a round succeeds or an outage begins
	last    *object       // in the log; only the loop changes it
	waiting []bolt.Group  // that no round has taken yet
	marks   []mark        // of the slots with groups that no checkpoint has passed yet
	// unverified has the heads of the slots that have not been read back yet.
	unverified []head
	// Numbers of groups: the last one of the store, the last one in the log, and the last one that reshapes.
	tapped, copied, reshaped uint64
	// Numbers of rounds: the last one that has begun, the last one that has succeeded, and the last one that a result needs.
	begun, passed, wanted uint64
	// ends has the offset of the first uncopied record of each partition that has any, by topic and number.
	ends map[string]map[int]int64
	// When the oldest waiting group was tapped, and the oldest one of the running round; zero: there is none.
	waitingSince, sendingSince time.Time
	outage                     bool
	closing                    bool // an outage ends the rounds
	finishing                  bool // the store is closed
	heldTimes                  store.Durations
	heldNanos                  int64
}

// mark is a slot with the number of its last group.
type mark struct {
	place bolt.Place
	group uint64
}

// startRounds continues a log that ends with a fence, and has all groups up to a number.
func startRounds(ctx context.Context, to *remote, fence *object, by author, group uint64, every time.Duration) *rounds {
	r := &rounds{
		remote: to, author: by, every: every, last: fence, tapped: group, copied: group, ends: map[string]map[int]int64{},
		slotBytes: firstSlotBytes, work: make(chan struct{}, 1), ended: make(chan struct{}), changed: make(chan struct{}),
	}
	r.life, r.stop = context.WithCancelCause(ctx)
	go func() {
		defer close(r.ended)
		r.stop(r.run())
		r.exposeGap()
	}()
	return r
}

func (r *rounds) wake() {
	select {
	case r.work <- struct{}{}:
	default:
	}
}

// announce wakes all who wait. The caller holds mu.
func (r *rounds) announce() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// Tap implements [bolt.Replica].
func (r *rounds) Tap(g bolt.Group) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) == 0 {
		r.waitingSince = time.Now()
		r.wake()
	}
	r.waiting, r.tapped = append(r.waiting, g), g.Number
	if g.Reshapes {
		r.reshaped = g.Number
	}
	r.noteEnds(&g)
}

// noteEnds notes where the partitions ended before an uncopied group, unless an earlier one has added to them. The caller
// holds mu.
func (r *rounds) noteEnds(g *bolt.Group) {
	for _, grown := range g.Grown {
		p := grown.Partition
		if r.ends[p.Topic] == nil {
			r.ends[p.Topic] = map[int]int64{}
		}
		if _, behind := r.ends[p.Topic][p.Number]; !behind {
			r.ends[p.Topic][p.Number] = grown.From
		}
	}
}

// Hold implements [bolt.Replica]. It outlasts an outage.
func (r *rounds) Hold(group uint64) (bolt.Place, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.copied < group {
		if r.life.Err() != nil {
			return bolt.Place{}, context.Cause(r.life)
		}
		changed := r.changed
		r.mu.Unlock()
		select {
		case <-changed:
		case <-r.life.Done():
		}
		r.mu.Lock()
	}
	if r.marks = slices.DeleteFunc(r.marks, func(m mark) bool { return m.group <= group }); len(r.marks) > 0 {
		return r.marks[0].place, nil
	}
	return r.last.place(), nil
}

// run does rounds, and returns why there are no more.
func (r *rounds) run() error {
	lastPut := time.Now() // the fence
	for {
		r.mu.RLock()
		groups, results, finishing := len(r.waiting) > 0, r.wanted > r.passed, r.finishing
		r.mu.RUnlock()
		due := heartbeat
		if groups || finishing {
			due = r.every
		}
		var err error
		switch left := max(due, r.every) - time.Since(lastPut); {
		case left <= 0 && finishing && !groups:
			return cmp.Or(r.round(kindClosed), errClosed)
		case left <= 0:
			lastPut = time.Now()
			err = r.round(kindData)
		case results && !groups:
			err = r.round(onlyLook)
		default:
			select {
			case <-r.work:
			case <-time.After(left):
			case <-r.life.Done():
				err = context.Cause(r.life)
			}
		}
		if err != nil {
			return err
		}
	}
}

// onlyLook is the kind of a round that writes no object.
const onlyLook kind = 0

// round does one round, for however long it takes.
func (r *rounds) round(k kind) error {
	var groups []bolt.Group
	r.mu.Lock()
	r.begun++
	number := r.begun
	if k == kindData {
		groups = r.takeGroups()
	}
	backlog := len(r.waiting) > 0
	r.mu.Unlock()
	ctx, outage := stall.Watch(r.life, outageAfter, func() { r.beginOutage(number) })
	defer outage.Stop()

	last, slot, start := r.last, r.last.Slot+1, time.Now()
	var other []byte
	var err error
	if k == onlyLook {
		other, err = r.expectEmpty(ctx, slot)
	} else {
		var content []byte
		last, content = last.next(k, r.author, groups)
		other, err = r.remote.put(ctx, slot, content)
	}
	if errors.Is(err, errTaken) {
		return r.whyTaken(other)
	}
	if err != nil {
		return err
	}
	r.succeed(last, groups)
	if took := time.Since(start); len(groups) > 0 && took > slowSlot {
		r.slotBytes = max(r.slotBytes/2, minSlotBytes)
	} else if len(groups) > 0 && backlog && took < slowSlot/2 {
		r.slotBytes = min(2*r.slotBytes, maxSlotBytes)
	}
	return nil
}

// fitting returns how many groups fit into a slot of some size, and at least one if there are any.
func fitting(groups []bolt.Group, slotBytes int) (n int) {
	for size := 0; n < len(groups); n++ {
		if size += len(groups[n].Payload); size > slotBytes && n > 0 {
			break
		}
	}
	return n
}

// takeGroups returns the waiting groups that fit into a slot. The caller holds mu.
func (r *rounds) takeGroups() []bolt.Group {
	n := fitting(r.waiting, r.slotBytes)
	groups := r.waiting[:n]
	r.waiting, r.sendingSince = slices.Clone(r.waiting[n:]), r.waitingSince
	if len(r.waiting) == 0 {
		r.waiting, r.waitingSince = nil, time.Time{}
	}
	return groups
}

// expectEmpty fails like put if a slot has anything in it.
func (r *rounds) expectEmpty(ctx context.Context, slot uint64) (other []byte, err error) {
	return hedged(ctx, r.remote, func(ctx context.Context, _ time.Duration) ([]byte, error) {
		switch found, err := r.remote.get(ctx, slotName(slot), mostBare); {
		case errors.Is(err, bucket.ErrMissing):
			return nil, nil
		case err == nil, errors.Is(err, errLarge):
			return found, errTaken
		default:
			return nil, err
		}
	})
}

// whyTaken explains another server's object in the next slot. Normally that is a fence, which continues this writer's log.
func (r *rounds) whyTaken(other []byte) error {
	slot := r.last.Slot + 1
	if o, err := parse(slot, other); err == nil && o.Previous != r.last.hash {
		return fmt.Errorf("%w at slot %d; %w", ErrFenced, slot, bothWon(r.last.Slot))
	}
	return fmt.Errorf("%w at slot %d", ErrFenced, slot)
}

// succeed ends a round. The ends of partitions move in the same step that releases results, so whoever has an
// acknowledgement can read the record.
func (r *rounds) succeed(last *object, groups []bolt.Group) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.outage {
		r.remote.log.Info("the bucket answers again")
	}
	if last != r.last && len(r.unverified) < maxUnverified {
		r.unverified = append(r.unverified, last.head)
	}
	r.last, r.passed, r.outage, r.sendingSince = last, r.begun, false, time.Time{}
	if len(groups) > 0 {
		r.copied = groups[len(groups)-1].Number
		r.marks = append(r.marks, mark{last.place(), r.copied})
		clear(r.ends)
		for i := range r.waiting {
			r.noteEnds(&r.waiting[i])
		}
	}
	r.announce()
}

func (r *rounds) beginOutage(round uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.passed >= round || r.life.Err() != nil {
		return
	}
	r.outage = true
	r.remote.log.Error("the bucket cannot be used; requests are refused until it can", slog.Any("error", r.whyOutage()))
	r.giveUpIfClosing()
	r.announce()
}

// whyOutage returns the last failure, even if a request has been answered since: a bucket may refuse only writes.
func (r *rounds) whyOutage() error {
	if failure := r.remote.lastFailure(); time.Since(failure.at) < outageAfter {
		return failure.err
	}
	return errSilent
}

// giveUpIfClosing ends the rounds if a store is being closed during an outage. The caller holds mu.
func (r *rounds) giveUpIfClosing() {
	if r.closing && r.outage {
		r.stop(fmt.Errorf("stopped while the bucket cannot be reached (%s); everything that was acknowledged is in the bucket", r.whyOutage().Error()))
	}
}

// close closes the store, copies its last groups, and tells standbys that they need not wait. It gives up in an outage.
func (r *rounds) close(closeStore func() error) error {
	r.mu.Lock()
	r.closing = true
	r.giveUpIfClosing()
	r.mu.Unlock()
	err := closeStore()
	r.mu.Lock()
	r.finishing = true
	r.mu.Unlock()
	r.wake()
	<-r.ended
	if why := context.Cause(r.life); !errors.Is(why, errClosed) {
		return fmt.Errorf("%s: %w", r.remote.bucket, why) // which is why the store has failed, if it has
	}
	return err
}

// describe adds what a writer knows to a status.
func (r *rounds) describe(status *store.ReplicaStatus) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	describe(status, r.last)
	status.Role, status.HeldTimes, status.HeldNanos = store.RoleWriter, r.heldTimes, r.heldNanos
	if r.life.Err() != nil {
		status.Role = store.RoleStopped
	}
	if since := cmp.Or(r.sendingSince, r.waitingSince); !since.IsZero() {
		status.Uncopied = time.Since(since)
	}
	if r.outage {
		describeOutage(status, r.whyOutage())
	}
}
