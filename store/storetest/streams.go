package storetest

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

func testStreams(t *testing.T, f Factory) {
	for name, test := range map[string]func(*env){
		"close":          streamsClose,
		"closing-append": streamsClosingAppend,
		"retries":        streamsRetries,
		"transactions":   streamsTransactions,
		"wait":           streamsWait,
		"consumers":      streamsConsumers,
		"race":           streamsRace,
		"restart":        streamsRestart,
		"label":          streamsLabel,
		"expiry":         streamsExpiry,
		"uses":           streamsUses,
		"no-uses":        streamsNoUses,
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, f)
			e.needs("streams")
			test(e)
		})
	}
	t.Run("cluster", func(t *testing.T) { streamsInCluster(newEnv(t, f)) })
}

// streamsInCluster: a cluster says that it has no streams. Otherwise a topic would stay open or be kept in silence.
func streamsInCluster(e *env) {
	if _, ok := store.As[store.Clustered](e.engine); !ok {
		e.t.Skip("the engine is no cluster")
	}
	p, config := e.topic(), store.DefaultsOf(e.engine)
	e.refused(closing(plain(p, "last")), store.CodeUnsupported)
	e.bounds(p, 0, 0)
	expiring(&config)
	_, err := e.CreateTopic(e.ctx, "expiring", 1, config)
	e.coded("a topic that expires", err, store.CodeUnsupported)
	_, err = e.UpdateTopic(e.ctx, p.Topic, func(t store.Topic) (store.Topic, error) {
		t.Config.Label = "label"
		return t, nil
	})
	e.coded("a label", err, store.CodeUnsupported)
}

func (e *env) streams() store.Streams {
	s, _ := store.As[store.Streams](e.engine)
	return s
}

func (e *env) closeTopic(p store.Partition) store.Topic {
	e.t.Helper()
	t, err := e.streams().CloseTopic(e.ctx, p.Topic)
	if err != nil || t.ClosedAt.IsZero() {
		e.t.Fatalf("close topic %s: %+v, %v", p.Topic, t, err)
	}
	return t
}

func closing(a store.Append) store.Append {
	a.Close = true
	return a
}

// isClosed expects every call that describes a partition to agree on whether it is closed.
func (e *env) isClosed(p store.Partition, want bool) {
	e.t.Helper()
	t, errTopic := e.Topic(e.ctx, p.Topic)
	b, errBounds := e.Bounds(e.ctx, p)
	r, errRead := e.Read(e.ctx, store.Read{Partition: p, Offset: b.Earliest, MaxRecords: 1000, MaxBytes: 1 << 20})
	if err := errors.Join(errTopic, errBounds, errRead); err != nil || t.ClosedAt.IsZero() == want || b.Closed != want || r.Bounds.Closed != want {
		e.t.Fatalf("%v: closed at %v, bounds %t, read %t, %v; want closed: %t", p, t.ClosedAt, b.Closed, r.Bounds.Closed, err, want)
	}
}

func streamsClose(e *env) {
	p := e.named("t", 2)
	second := store.Partition{Topic: "t", Number: 1}
	e.stored(plain(p, "a", "b"), 0)
	e.isClosed(p, false)
	closed := e.closeTopic(p)
	if closed.Version != 2 || !sameTime(closed.ClosedAt, e.clock.Now()) {
		e.t.Errorf("closed %+v", closed)
	}
	e.clock.Add(time.Second)
	if again := e.closeTopic(p); again != closed {
		e.t.Errorf("closed again %+v, want %+v", again, closed)
	}
	e.grow("t", 3)
	for n := range 3 {
		e.isClosed(store.Partition{Topic: "t", Number: n}, true)
		e.refused(plain(store.Partition{Topic: "t", Number: n}, "x"), store.CodeTopicClosed)
	}
	e.holds(p, 0, "a", "b")
	e.trim(p, 1, 1)
	if err := e.DeleteTopic(e.ctx, "t"); err != nil {
		e.t.Fatal(err)
	}
	_, err := e.streams().CloseTopic(e.ctx, "t")
	e.coded("close a missing topic", err, store.CodeUnknownTopic)
	e.named("t", 2)
	e.stored(plain(second, "new"), 0)
}

// streamsClosingAppend: only an append that is stored closes its topic.
func streamsClosingAppend(e *env) {
	p, pid := e.topic(), e.pid()
	e.stored(seq(p, pid, 0, 0, 1), 0)
	e.refused(closing(seq(p, pid, 0, 5, 1)), store.CodeOutOfOrderSequence)
	e.refused(closing(ending(7, seq(p, pid, 0, 1, 1))), store.CodeOffsetMismatch)
	e.duplicate(closing(seq(p, pid, 0, 0, 1)), 0)
	e.isClosed(p, false)
	e.stored(closing(seq(p, pid, 0, 1, 2)), 1)
	e.isClosed(p, true)
	e.duplicate(closing(seq(p, pid, 0, 1, 2)), 1)
	e.bounds(p, 0, 3)
}

func streamsRetries(e *env) {
	p, pid := e.topic(), e.pid()
	e.stored(seq(p, pid, 1, 0, 2), 0)
	first := e.keyStored("k", plain(p, "a"), 2)
	e.closeTopic(p)
	e.duplicate(seq(p, pid, 1, 0, 2), 0)
	e.keyRepeated("k", plain(p, "a"), first)
	e.keyReused("k", p, 2, plain(p, "b"))
	e.fenced(seq(p, pid, 0, 2, 1), 1)
	for _, a := range []store.Append{seq(p, pid, 1, 2, 1), seq(p, pid, 1, 9, 1), seq(p, pid, 2, 0, 1), ending(0, seq(p, pid, 1, 2, 1))} {
		e.refused(a, store.CodeTopicClosed)
	}
	_, err := e.withKey("new", plain(p, "a"))
	e.coded("a new key", err, store.CodeTopicClosed)
	e.unknownKey("new", p.Topic)
	e.bounds(p, 0, 3)
}

func streamsTransactions(e *env) {
	open, closed := e.topic(), e.topic()
	e.closeTopic(closed)
	_, err := e.unit(plain(open, "a"), plain(closed, "b"))
	if refusal := e.coded("a transaction", err, store.CodeTopicClosed); refusal.Pointer != "/appends/1" {
		e.t.Errorf("the refusal points to %q", refusal.Pointer)
	}
	_, err = e.unit(closing(plain(open, "a")), plain(e.topic(), "b"))
	e.coded("a transaction that closes", err, store.CodeInvalidArgument)
	e.bounds(open, 0, 0)
	e.isClosed(open, false)
}

func streamsWait(e *env) {
	p := e.named("t", 2)
	second := store.Partition{Topic: "t", Number: 1}
	err := e.ends(second, 0, func() { e.stored(closing(plain(p, "last")), 0) })
	e.coded("a wait in another partition", err, store.CodeTopicClosed)
	if err := e.Wait(e.ctx, p, 0, 0); err != nil {
		e.t.Errorf("a wait before the end: %v", err)
	}
	e.coded("a wait at the end", e.Wait(e.ctx, p, 1, 0), store.CodeTopicClosed)
	q := e.topic()
	e.coded("a wait during the closing", e.ends(q, 0, func() { e.closeTopic(q) }), store.CodeTopicClosed)
}

func streamsConsumers(e *env) {
	p := e.filled(2, 3)
	finished := func(want bool) {
		e.t.Helper()
		if c, err := e.Consumer(e.ctx, p.Topic, "c"); err != nil || c.Finished != want {
			e.t.Fatalf("consumer: %+v, %v; want finished: %t", c, err, want)
		}
	}
	second := store.Partition{Topic: p.Topic, Number: 1}
	e.committed(done(p, "c", 3, 0), done(second, "c", 3, 0))
	finished(false)
	e.stored(closing(plain(p, "last")), 3)
	finished(false)
	lease := e.leased(claim(p, "c", "m"), 3)
	e.committed(done(p, "c", 4, lease.Generation))
	finished(true)

	ctx, cancel := context.WithTimeout(e.ctx, 20*time.Millisecond)
	defer cancel()
	if leases, err := e.Claim(ctx, claim(p, "c", "m")); err != nil || len(leases) > 0 || ctx.Err() == nil {
		e.t.Errorf("claim: %+v, %v; want it to wait as in an open topic", leases, err)
	}
}

// streamsRace closes topics among appends. Exactly what was acknowledged is stored, nothing after the closing append,
// and a reader that is told of the end has the last record.
func streamsRace(e *env) {
	const writers = 4
	for range 5 {
		p := e.topic()
		var wg sync.WaitGroup
		var acked [writers]int64
		for w := range writers {
			wg.Go(func() {
				for {
					if _, err := e.commit(e.ctx, plain(p, strconv.Itoa(w))); err != nil {
						if store.CodeOf(err) != store.CodeTopicClosed {
							e.t.Errorf("append: %v", err)
						}
						return
					}
					acked[w]++
				}
			})
		}
		seenEnd := int64(-1)
		wg.Go(func() { seenEnd = e.followToEnd(p) })
		errWait := e.Wait(e.ctx, p, 2*writers)
		last, err := e.commit(e.ctx, closing(plain(p, "last")))
		if err = errors.Join(errWait, err); err != nil {
			e.t.Error(err)
			e.closeTopic(p)
		}
		wg.Wait()
		e.bounds(p, 0, last.LastOffset+1)
		if all := acked[0] + acked[1] + acked[2] + acked[3]; all != last.BaseOffset || seenEnd != last.LastOffset+1 {
			e.t.Fatalf("the last record is at %d; %d were acknowledged before, and the reader saw the end at %d", last.BaseOffset, all, seenEnd)
		}
	}
}

// followToEnd reads a partition until it is told that it is closed, and returns where it ends.
func (e *env) followToEnd(p store.Partition) (next int64) {
	for {
		r, err := e.Read(e.ctx, store.Read{Partition: p, Offset: next, MaxRecords: 1000, MaxBytes: 1 << 20})
		if err == nil && r.Bounds.Closed {
			return r.Bounds.HighWatermark
		}
		if next = r.End(next); err == nil {
			err = e.Wait(e.ctx, p, next)
		}
		if err != nil {
			if store.CodeOf(err) != store.CodeTopicClosed {
				e.t.Errorf("follow: %v", err)
			}
			return next
		}
	}
}

func streamsRestart(e *env) {
	if e.f.Reopen == nil {
		e.t.Skip("the engine cannot be restarted")
	}
	p, pid := e.topic(), e.pid()
	e.stored(closing(seq(p, pid, 0, 0, 2)), 0)
	before := e.closeTopic(p)
	for _, kill := range []bool{true, false} {
		e.restart(kill)
		if after, err := e.Topic(e.ctx, p.Topic); err != nil || after != before {
			e.t.Errorf("after a restart: %+v, %v; want %+v", after, err, before)
		}
		e.duplicate(seq(p, pid, 0, 0, 2), 0)
		e.refused(seq(p, pid, 0, 2, 1), store.CodeTopicClosed)
	}
}

func streamsLabel(e *env) {
	label := strings.Repeat("é", store.MaxLabel/2)
	p := e.topic(func(c *store.Config) { c.Label = label })
	if e.f.Reopen != nil {
		e.restart(true)
	}
	t, err := e.Topic(e.ctx, p.Topic)
	if err != nil || t.Config.Label != label {
		e.t.Errorf("topic: %+v, %v", t, err)
	}
	for _, t.Config.Label = range []string{label + "x", "\xff"} {
		_, err := e.CreateTopic(e.ctx, "other", 1, t.Config)
		e.coded("a wrong label", err, store.CodeInvalidArgument)
	}
}

func expiring(c *store.Config) { c.ExpireAfterMs = time.Minute.Milliseconds() }

// expiresIn expects a topic to outlive every sweep before some time has passed, and not the one then.
func (e *env) expiresIn(p store.Partition, left time.Duration) {
	e.t.Helper()
	want := e.clock.Now().Add(left)
	e.sweep()
	e.clock.Add(left - time.Millisecond)
	e.sweep()
	if t, err := e.Topic(e.ctx, p.Topic); err != nil || !sameTime(t.ExpiresAt, want) || !sameTime(t.UsedAt, want.Add(-time.Minute)) {
		e.t.Fatalf("just before its time: %+v, %v; want it to expire at %v", t, err, want)
	}
	e.clock.Add(time.Millisecond)
	e.sweep()
	_, err := e.Topic(e.ctx, p.Topic)
	e.coded("a topic after its time", err, store.CodeUnknownTopic)
}

// streamsExpiry: an expired topic goes with all that it has, whatever its consumers have left to do.
func streamsExpiry(e *env) {
	p, lasting := e.named("t", 1, expiring), e.topic()
	e.keyStored("k", plain(p, "a"), 0)
	e.leased(claim(p, "c", "m"), 0)
	e.coded("a wait", e.ends(p, 1, func() { e.expiresIn(p, time.Minute) }), store.CodeUnknownTopic)
	e.bounds(lasting, 0, 0)
	e.named("t", 1)
	e.keyStored("k", plain(p, "b"), 0)
	_, err := e.Consumer(e.ctx, "t", "c")
	e.coded("the consumer of the old topic", err, store.CodeUnknownConsumer)
}

func streamsUses(e *env) {
	p := store.Partition{Topic: "t", Number: 1}
	for _, use := range []func(){
		func() { e.stored(plain(p, "a"), 0) },
		func() { e.stored(plain(p, "a"), 0); e.trim(p, 1, 1) }, // which drops the segment of the append
		func() { e.closeTopic(p) },
		func() { e.grow("t", 3) },
		func() {
			if t, err := e.streams().RenewTopic(e.ctx, "t"); err != nil || t.Version != 1 || !sameTime(t.UsedAt, e.clock.Now()) {
				e.t.Fatalf("renew: %+v, %v", t, err)
			}
		},
	} {
		e.named("t", 2, expiring)
		e.sweep()
		e.clock.Add(40 * time.Second)
		use()
		if e.f.Reopen != nil {
			e.restart(false)
		}
		e.expiresIn(p, time.Minute)
	}
}

func streamsNoUses(e *env) {
	p, pid := e.named("t", 1, expiring), e.pid()
	e.stored(closing(seq(p, pid, 0, 0, 2)), 0)
	e.clock.Add(40 * time.Second)
	e.isClosed(p, true)
	e.duplicate(seq(p, pid, 0, 0, 2), 0)
	e.refused(plain(p, "x"), store.CodeTopicClosed)
	e.closeTopic(p)
	e.grow("t", 1)
	e.committed(done(p, "c", 1, 0))
	e.trim(p, 1, 1)
	if e.f.Reopen != nil {
		e.restart(true)
	}
	e.expiresIn(p, 20*time.Second)
}
