package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/store"
)

// A member waits while another one holds the only partition, which grows.
func TestClaimOfHeldPartition(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: create(t, s, 1)}
	if _, err := withKey(t, s, p, "first", "x"); err != nil {
		t.Fatal(err)
	}

	claim := store.Claim{Topic: p.Topic, Consumer: p.Topic, Member: "a", MaxPartitions: 1, TTL: time.Minute}
	if got, err := s.Claim(t.Context(), claim); err != nil || len(got) != 1 {
		t.Fatalf("%+v, %v", got, err)
	}

	claim.Member = "b"
	for i := range 10 {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		var grows sync.WaitGroup
		grows.Go(func() {
			time.Sleep(100 * time.Millisecond) // the claim is waiting then
			if _, err := withKey(t, s, p, fmt.Sprint(i), "y"); err != nil {
				t.Error(err)
			}
		})

		if got, err := s.Claim(ctx, claim); err != nil || len(got) != 0 {
			t.Errorf("claim %d: %+v, %v", i, got, err)
		}
		grows.Wait()
		cancel()
	}
}

// If a claim ends while another server aborts its transaction, as when a server is stopped, it returns only leases that
// are saved.
func TestClaimEndsWhileItIsAborted(t *testing.T) {
	s, other := open(t), open(t)
	p := store.Partition{Topic: create(t, s, 1)}
	if _, err := withKey(t, s, p, "first", "x"); err != nil {
		t.Fatal(err)
	}

	claim := store.Claim{Topic: p.Topic, Consumer: p.Topic, Member: "a", MaxPartitions: 1, TTL: time.Minute}
	var others sync.WaitGroup
	defer others.Wait()
	working, stop := context.WithCancel(t.Context())
	defer stop()

	others.Go(func() {
		for working.Err() == nil {
			_, _ = other.Claim(working, store.Claim{Topic: p.Topic, Consumer: p.Topic, Member: "b"})
		}
	})

	for range 100 {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(rand.N(50*time.Millisecond), cancel)
		got, err := s.Claim(ctx, claim)
		if err != nil || len(got) == 0 {
			continue
		}
		now, err := s.Consumer(t.Context(), p.Topic, p.Topic)
		if err != nil || now.Partitions[0].Generation != got[0].Generation {
			t.Fatalf("generation %d is not saved: %+v, %v", got[0].Generation, now, err)
		}
	}
}

// What is known about a key and a consumer ends with the topic.
func TestTopicIsReplaced(t *testing.T) {
	s, unaware := open(t), open(t)
	topics := []string{create(t, s, 1), create(t, s, 1)}
	both := func(key string) store.Unit {
		u := transaction(key, topics[0], 0)
		u.Appends = append(u.Appends, transaction(key, topics[1], 0).Appends...)
		return u
	}

	for _, topic := range topics {
		u, next := both("before "+topic), both("after "+topic)
		if _, err := unaware.Commit(t.Context(), u); err != nil {
			t.Fatal(err)
		}
		if err := s.DeleteTopic(t.Context(), topic); err != nil {
			t.Fatal(err)
		}
		if _, err := s.CreateTopic(t.Context(), topic, 1, s.DefaultConfig()); err != nil {
			t.Fatal(err)
		}

		if _, err := unaware.Commit(t.Context(), next); err != nil {
			t.Error(err)
		}
		if acks, err := s.Commit(t.Context(), next); err != nil || !acks[0].Duplicate {
			t.Errorf("a server that still knew the old topic has stored this, but the repeat gets %+v, %v", acks, err)
		}
		if acks, err := s.Commit(t.Context(), u); store.CodeOf(err) != store.CodeKeyReused {
			t.Errorf("the new topic is empty, but the repeat gets %+v, %v", acks, err)
		}
	}
}

// The consumer group of a Kafka program cannot be changed while the program runs. After that, an admin can hand it
// over.
func TestGroupOfAKafkaProgram(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: create(t, s, 1)}
	if _, err := withKey(t, s, p, "first", "x"); err != nil {
		t.Fatal(err)
	}

	program, err := kgo.NewClient(kgo.SeedBrokers(brokers(t)...), kgo.ConsumerGroup(p.Topic), kgo.ConsumeTopics(p.Topic))
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	if err := program.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	if err := program.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}

	rewind := func(admin bool) store.Code {
		_, err := s.Commit(t.Context(), store.Unit{
			Principal: "somebody", Admin: admin,
			Positions: []store.PositionCommit{{Partition: p, Consumer: p.Topic, Rewind: true}},
		})
		return store.CodeOf(err)
	}

	if got := rewind(true); got != store.CodeInvalidArgument {
		t.Errorf("while the program runs: %q", got)
	}
	program.Close()
	if got := rewind(true); got != store.CodeInvalidArgument {
		t.Errorf("a group whose positions would expire while they are in use: %q", got)
	}

	admin, at := s.Admin(), kadm.Offsets{}
	at.AddOffset(p.Topic, 0, 1, -1)
	_, errDelete := admin.DeleteGroup(t.Context(), p.Topic)
	if err := errors.Join(errDelete, admin.CommitAllOffsets(t.Context(), p.Topic, at)); err != nil { // like a program that does not join
		t.Fatal(err)
	}
	if got := rewind(false); got != store.CodeForbidden {
		t.Errorf("not an admin: %q", got)
	}
	if got := rewind(true); got != "" {
		t.Errorf("an admin: %q", got)
	}

	claim := store.Claim{
		Topic: p.Topic, Consumer: p.Topic, Principal: "somebody", Member: "a", MaxPartitions: 1, TTL: time.Minute,
	}
	if got, err := s.Claim(t.Context(), claim); err != nil || len(got) != 1 || got[0].NextOffset != 0 {
		t.Errorf("handed over: %+v, %v", got, err)
	}
}

// A claim on one server does not abort the transaction of another worker on another server.
func TestClaimWaitsForOtherServers(t *testing.T) {
	s, other := open(t), open(t)
	topic := create(t, s, 1)
	claimed := make(chan error, 1)
	u := store.Unit{Positions: []store.PositionCommit{{Partition: store.Partition{Topic: topic}, Consumer: topic}}}
	if _, err := s.Commit(t.Context(), u); err != nil { // Kafka lists only offsets that exist
		t.Fatal(err)
	}

	u.Caller = beforeCommit(func() error {
		go func() {
			_, err := other.Claim(t.Context(), store.Claim{Topic: topic, Consumer: topic, Member: "m"})
			claimed <- err
		}()
		if time.Sleep(time.Second); len(claimed) > 0 {
			return errors.New("the claim has not waited")
		}
		return nil
	})

	if _, err := s.Commit(t.Context(), u); err != nil {
		t.Fatal(err)
	}

	select {
	case err := <-claimed:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Error("the claim was never made, or still waits")
	}
}
