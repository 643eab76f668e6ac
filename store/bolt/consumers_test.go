package bolt_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestConsumerOfGrownTopic checks that a consumer also belongs to its owner in partitions that were added later.
func TestConsumerOfGrownTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	commit := func(principal string, partition int) error {
		p.Number = partition
		_, err := r.Commit(ctx, store.Unit{
			Principal: principal, Positions: []store.PositionCommit{{Partition: p, Consumer: "c"}},
		})
		return err
	}

	if err := commit("alice", 0); err != nil {
		t.Fatal(err)
	}
	_, err := r.UpdateTopic(ctx, "t", func(t store.Topic) (store.Topic, error) { t.Partitions = 3; return t, nil })
	if err := errors.Join(err, commit("alice", 2)); err != nil {
		t.Fatal(err)
	}

	r.mustAppend(plain(store.Partition{Topic: "t", Number: 1}, 1))
	leases, err := r.Claim(ctx, store.Claim{
		Topic: "t", Consumer: "c", Member: "m", Principal: "alice", MaxPartitions: 1, TTL: time.Minute,
	})
	if err != nil || len(leases) != 1 {
		t.Errorf("Claim = %+v, %v; want one lease", leases, err)
	}
	if err := commit("bob", 1); store.CodeOf(err) != store.CodeForbidden {
		t.Errorf("commit by another principal = %v, want forbidden", err)
	}
	r.restart(r.crash)
}

// TestStartAboveTheEnd checks that a new consumer starts at the end if its start offset lies beyond it. That happens if
// the offset was computed for a longer topic of the same name.
func TestStartAboveTheEnd(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("t", nil)
	r.mustAppend(plain(p, 1))
	if _, err := r.Claim(ctx, store.Claim{Topic: "t", Consumer: "c", Member: "m", Start: []int64{9}}); err != nil {
		t.Fatal(err)
	}
	if c, err := r.Consumer(ctx, "t", "c"); err != nil || c.Partitions[0].NextOffset != 1 {
		t.Errorf("Consumer = %+v, %v; want it to start at the end, offset 1", c, err)
	}
}

// TestConsumerGetsAnOwner checks that a consumer created without access control belongs to the first principal that
// uses it, even if an admin changes it in the same commit group.
func TestConsumerGetsAnOwner(t *testing.T) {
	t.Parallel()
	for _, partitions := range []int{1, 3} {
		r := newRig(t, bolt.Options{})
		if _, err := r.CreateTopic(ctx, "t", partitions, store.DefaultConfig()); err != nil {
			t.Fatal(err)
		}

		commit := func(principal string, partition int) error {
			at := store.PositionCommit{Partition: store.Partition{Topic: "t", Number: partition}, Consumer: "c"}
			_, err := r.Commit(ctx, store.Unit{
				Principal: principal, Admin: principal == "root", Positions: []store.PositionCommit{at},
			})
			return err
		}

		if err := commit("", 0); err != nil {
			t.Fatal(err)
		}

		release, results := r.Block(), make(chan error, 2)
		for i, commits := range []func() error{
			func() error { return commit("root", partitions-1) },
			func() error { return commit("alice", 0) },
		} {
			go func() { results <- commits() }()
			r.waitUntil("it is queued", func() bool { return r.Queued() == i+1 })
		}

		release()
		if err := errors.Join(<-results, <-results); err != nil {
			t.Fatal(err)
		}

		for range 2 {
			if c, err := r.Consumer(ctx, "t", "c"); err != nil || c.Owner != "alice" {
				t.Errorf("Consumer = %+v, %v; want the owner alice", c, err)
			}
			if err := commit("bob", partitions/2); store.CodeOf(err) != store.CodeForbidden {
				t.Errorf("commit by another principal = %v, want forbidden", err)
			}
			r.restart(r.crash)
		}
	}
}

// TestPreparedConsumerGetsOneOwner checks that of two principals who seek different partitions in the commit group in
// which an admin creates the consumer, only the first succeeds.
func TestPreparedConsumerGetsOneOwner(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	if _, err := r.CreateTopic(ctx, "t", 3, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	release, results := r.Block(), map[string]chan error{}
	for i, principal := range []string{"root", "alice", "bob"} {
		at := store.PositionCommit{Partition: store.Partition{Topic: "t", Number: i}, Consumer: "c"}
		result := make(chan error, 1)
		results[principal] = result
		go func() {
			_, err := r.Commit(ctx, store.Unit{
				Principal: principal, Admin: principal == "root", Positions: []store.PositionCommit{at},
			})
			result <- err
		}()
		r.waitUntil("it is queued", func() bool { return r.Queued() == i+1 })
	}
	release()

	if err := errors.Join(<-results["root"], <-results["alice"]); err != nil {
		t.Fatal(err)
	}
	if err := <-results["bob"]; store.CodeOf(err) != store.CodeForbidden {
		t.Errorf("the second principal's seek = %v, want forbidden", err)
	}

	r.restart(r.crash)
	if c, err := r.Consumer(ctx, "t", "c"); err != nil || c.Owner != "alice" {
		t.Errorf("Consumer = %+v, %v; want the owner alice", c, err)
	}
}

// TestUnownedConsumersAreBounded checks that an admin cannot use up the memory for consumers with seeks, although those
// consumers do not count as the admin's own.
func TestUnownedConsumersAreBounded(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{MaxProducers: 1})
	if _, err := r.CreateTopic(ctx, "wide", store.MaxPartitions, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	seek := func(principal, consumer string) error {
		at := store.PositionCommit{Partition: store.Partition{Topic: "wide"}, Consumer: consumer}
		_, err := r.Commit(ctx, store.Unit{
			Principal: principal, Admin: principal == "root", Positions: []store.PositionCommit{at},
		})
		return err
	}

	var err error
	for n := 0; err == nil; n++ {
		err = seek("root", fmt.Sprint("c", n))
	}
	if store.CodeOf(err) != store.CodeInvalidArgument {
		t.Fatalf("the admin's last seek = %v, want invalid-argument", err)
	}
	if err := seek("modest", "its"); err != nil {
		t.Errorf("another principal's new consumer got %v, want success", err)
	}
}

// TestManyNewConsumers checks that many new consumers are split into commit groups that fit into the journal.
func TestManyNewConsumers(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newRig(t, bolt.Options{})
	const partitions, consumers = 125, 800 // with more partitions they would be slow, and only a few would be queued
	if _, err := r.CreateTopic(ctx, "t", partitions, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	release, results := r.Block(), make(chan error, consumers)
	for i := range consumers {
		go func() {
			at := store.PositionCommit{Partition: store.Partition{Topic: "t"}, Consumer: fmt.Sprint("c", i)}
			_, err := r.Commit(ctx, store.Unit{Positions: []store.PositionCommit{at}})
			results <- err
		}()
	}

	r.waitUntil("they are queued", func() bool { return r.Queued() == consumers })
	before := r.Stats().Commits
	release()

	for range consumers {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}

	if n := r.Stats().Commits - before; n < 5 {
		t.Errorf("the consumers were written in %d groups, want at least 5", n)
	}
}

// TestPositionsAreBounded checks that one principal cannot fill the memory with consumers of many partitions, nor keep
// others from having some.
func TestPositionsAreBounded(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newRig(t, bolt.Options{MaxProducers: 1})
	if _, err := r.CreateTopic(ctx, "wide", store.MaxPartitions, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	r.createTopic("narrow", nil)
	create := func(owner, topic, name string) bool {
		_, err := r.Commit(ctx, store.Unit{
			Principal: owner, Positions: []store.PositionCommit{{Partition: store.Partition{Topic: topic}, Consumer: name}},
		})
		if err != nil && store.CodeOf(err) != store.CodeInvalidArgument {
			t.Fatal(err)
		}
		return err == nil
	}

	n := 0
	for n < 100 && create("greedy", "wide", fmt.Sprint("c", n)) {
		n++
	}

	r.restart(r.crash)
	if n != 85 {
		t.Errorf("one principal created %d consumers, want 85", n)
	}
	if create("greedy", "narrow", "more") {
		t.Error("a new consumer beyond the limit was accepted, want it refused")
	}
	if !create("greedy", "wide", "c0") {
		t.Error("a commit of an existing consumer was refused, want it accepted")
	}
	if !create("modest", "narrow", "its") {
		t.Error("another principal's consumer was refused, want it accepted")
	}

	if err := r.DeleteConsumer(ctx, "wide", "c0", "greedy"); err != nil || !create("greedy", "wide", "again") {
		t.Errorf("DeleteConsumer = %v, want success and then capacity for a new consumer", err)
	}
	if err := r.DeleteTopic(ctx, "wide"); err != nil || !create("greedy", "narrow", "more") {
		t.Errorf("DeleteTopic = %v, want success and then capacity for a new consumer", err)
	}
}
