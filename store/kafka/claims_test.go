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
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
)

// A member waits while another one holds the only partition, which grows.
func TestClaimOfHeldPartition(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	if _, err := appendWithKey(t, s, p, "first", "x"); err != nil {
		t.Fatal(err)
	}

	claim := store.Claim{Topic: p.Topic, Consumer: p.Topic, Member: "a", MaxPartitions: 1, TTL: time.Minute}
	if got, err := s.Claim(t.Context(), claim); err != nil || len(got) != 1 {
		t.Fatalf("the first member's Claim = %+v, %v; want one lease", got, err)
	}

	claim.Member = "b"
	for i := range 10 {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		var grows sync.WaitGroup
		grows.Go(func() {
			time.Sleep(100 * time.Millisecond) // the claim is waiting then
			if _, err := appendWithKey(t, s, p, fmt.Sprint(i), "y"); err != nil {
				t.Error(err)
			}
		})

		if got, err := s.Claim(ctx, claim); err != nil || len(got) != 0 {
			t.Errorf("claim %d of the second member got %+v, %v; want no lease and no error", i, got, err)
		}
		grows.Wait()
		cancel()
	}
}

// If a claim is cancelled while another gateway aborts its transaction, as when a gateway is stopped, it returns only
// leases that are saved.
func TestClaimEndsWhileItIsAborted(t *testing.T) {
	s, other := open(t), open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	if _, err := appendWithKey(t, s, p, "first", "x"); err != nil {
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

	granted := 0
	for attempt := 0; attempt < 100 || granted == 0 && attempt < 10_000; attempt++ {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(rand.N(50*time.Millisecond), cancel)
		got, err := s.Claim(ctx, claim)
		if err != nil || len(got) == 0 {
			continue
		}
		granted++

		saved, err := s.Consumer(t.Context(), p.Topic, p.Topic)
		if err != nil || saved.Partitions[0].Generation != got[0].Generation {
			t.Fatalf("Consumer = %+v, %v; want the claimed generation %d", saved, err, got[0].Generation)
		}
	}
	if granted == 0 {
		t.Error("no claim got a lease, want at least one to check")
	}
}

// The consumer group of a Kafka program cannot be changed while the program runs. After that, an admin can hand it
// over.
func TestGroupOfAKafkaProgram(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	if _, err := appendWithKey(t, s, p, "first", "x"); err != nil {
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
		t.Errorf("a rewind while the program runs got the code %q, want invalid-argument", got)
	}

	program.Close()
	if got := rewind(true); got != store.CodeInvalidArgument {
		t.Errorf("a rewind of a group whose offsets would expire while in use got the code %q, want invalid-argument", got)
	}

	// Recreate the group, as a program does that commits without joining.
	admin, at := s.Admin(), kadm.Offsets{}
	at.AddOffset(p.Topic, 0, 1, -1)
	_, errDelete := admin.DeleteGroup(t.Context(), p.Topic)
	if err := errors.Join(errDelete, admin.CommitAllOffsets(t.Context(), p.Topic, at)); err != nil {
		t.Fatal(err)
	}

	if got := rewind(false); got != store.CodeForbidden {
		t.Errorf("a rewind without admin rights got the code %q, want forbidden", got)
	}
	if got := rewind(true); got != "" {
		t.Errorf("an admin's rewind got the code %q, want success", got)
	}

	claim := store.Claim{
		Topic: p.Topic, Consumer: p.Topic, Principal: "somebody", Member: "a", MaxPartitions: 1, TTL: time.Minute,
	}
	if got, err := s.Claim(t.Context(), claim); err != nil || len(got) != 1 || got[0].NextOffset != 0 {
		t.Errorf("after the handover, Claim = %+v, %v; want one lease at offset 0", got, err)
	}
}

// A claim on one server does not abort the transaction of another worker on another server.
func TestClaimWaitsForOtherServers(t *testing.T) {
	s, other := open(t), open(t)
	topic := createTopic(t, s, 1)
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
		time.Sleep(time.Second)
		if len(claimed) > 0 {
			return errors.New("the claim returned during the open transaction, want it to wait")
		}
		return nil
	})

	if _, err := s.Commit(t.Context(), u); err != nil {
		t.Fatal(err)
	}

	select {
	case err := <-claimed:
		if err != nil {
			t.Errorf("Claim = %v, want success once the transaction has ended", err)
		}
	case <-time.After(time.Minute):
		t.Error("the claim was never made, or still waits")
	}
}

// Claims of many partitions use up generations much faster than one each millisecond.
func TestRecreatedConsumerReusesNoGeneration(t *testing.T) {
	const partitions = 100
	s := open(t)
	topic := createTopic(t, s, partitions)
	if _, err := s.Commit(t.Context(), transaction(topic, topic, rand.Perm(partitions)...)); err != nil {
		t.Fatal(err)
	}

	claimAll := func() []store.Lease {
		got, err := s.Claim(t.Context(), store.Claim{
			Topic: topic, Consumer: topic, Member: "a", MaxPartitions: partitions, TTL: time.Minute,
		})
		if err != nil || len(got) == 0 {
			t.Fatalf("Claim = %+v, %v; want leases", got, err)
		}
		return got
	}

	var highest int64
	for range 10 {
		leases := claimAll()
		highest = leases[len(leases)-1].Generation
	}
	if err := s.DeleteConsumer(t.Context(), topic, topic, ""); err != nil {
		t.Fatal(err)
	}

	if got := claimAll()[0].Generation; got <= highest || got >= 1<<53 {
		t.Errorf("the new consumer got generation %d, want one between %d and 2^53", got, highest)
	}
}

func TestClaimOfManyPartitionsTakesFewRequests(t *testing.T) {
	const partitions = 20
	s, requests := openCounted(t)
	topic := createTopic(t, s, partitions)
	for n := range partitions {
		if _, err := appendWithKey(t, s, store.Partition{Topic: topic, Number: n}, fmt.Sprint(n), fmt.Sprint(n)); err != nil {
			t.Fatal(err)
		}
	}

	began := time.Now()
	leases, err := s.Claim(t.Context(), store.Claim{
		Topic: topic, Consumer: topic, Member: "a", MaxPartitions: partitions, MaxRecords: 100, TTL: time.Minute,
	})
	if err != nil || len(leases) != partitions {
		t.Fatalf("Claim = %d leases, %v; want %d", len(leases), err, partitions)
	}

	takeRequests := func() int64 { return requests.take(kmsg.Fetch) + requests.take(kmsg.ListOffsets) }
	takeRequests()
	for n := range partitions {
		p := store.Partition{Topic: topic, Number: n}
		got, err := s.Read(t.Context(), store.Read{Partition: p, MaxRecords: 100, MaxBytes: 1 << 20, AsOf: began})
		if err != nil || len(got.Batches) != 1 || string(decodeBatch(t, got.Batches[0].Bytes)[0].Value) != fmt.Sprint(n) {
			t.Fatalf("Read of partition %d = %+v, %v; want its own record", n, got, err)
		}
	}
	if got := takeRequests(); got >= partitions {
		t.Errorf("reading %d claimed partitions took %d requests, want fewer than one each", partitions, got)
	}

	first := store.Partition{Topic: topic}
	if _, err := appendWithKey(t, s, first, "later", "later"); err != nil {
		t.Fatal(err)
	}
	if got := readValues(t, s, first); len(got) != 2 {
		t.Errorf("a read without AsOf got %q, want the later record too", got)
	}
}
