package kafka_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/kafka"
	"github.com/oncelog/oncelog/store/storetest"
)

// behind is a connection on which a group can seem to be empty once, as at a broker that was cut off before its first write.
type behind struct {
	net.Conn
	armed *atomic.Bool
}

func (c behind) Write(b []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(b[4:])) == kmsg.OffsetFetch && c.armed.Swap(false) {
		b = bytes.Replace(b, []byte("oncelog-"), []byte("pOcelog-"), 1) // the same hash in Java, and so the same coordinator
	}
	return c.Conn.Write(b)
}

// byKeyAndName returns a transaction with a key, and an append of a named producer.
func byKeyAndName(t *testing.T, s *kafka.Store) map[string]store.Unit {
	t.Helper()
	topic := create(t, s, 3)
	n, _, err := s.ClaimName(t.Context(), topic, "")
	if err != nil {
		t.Fatal(err)
	}
	named := store.Append{Partition: store.Partition{Topic: topic, Number: 2}, Producer: &store.ProducerSeq{ID: n.ID}, Batch: storetest.Texts("a", "b")}
	return map[string]store.Unit{"key": transaction(topic, topic, 0, 1), "name": {Appends: []store.Append{named}}}
}

// A repeat is neither stored again nor refused because a broker has answered with old offsets.
func TestOldOffsets(t *testing.T) {
	var armed atomic.Bool
	s := openWrapped(t, func(c net.Conn) net.Conn { return behind{c, &armed} })
	for by, u := range byKeyAndName(t, s) {
		if _, err := s.Commit(t.Context(), u); err != nil {
			t.Fatal(err)
		}
		u.Caller = caller(sync.OnceValue(func() error { armed.Store(true); return nil }))
		acks, err := s.Commit(t.Context(), u)
		if got := recordsAt(t, s, u.Appends[0].Partition); err != nil || !acks[0].Duplicate || len(got) != 2 || armed.Load() {
			t.Errorf("by %s: %+v, %v; stored: %v", by, acks, err, got)
		}
	}
}

// Whoever wants to know what became of an append gets no answer while its transaction is open.
func TestLookUpWaitsForATransaction(t *testing.T) {
	s := open(t)
	u := byKeyAndName(t, s)["name"]
	if _, err := s.Commit(t.Context(), u); err != nil {
		t.Fatal(err)
	}
	var lookUp error
	u.Appends[0].Producer.BaseSeq = 2
	u.Caller = beforeCommit(func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		_, lookUp = s.Producer(ctx, u.Appends[0].Producer.ID)
		return nil
	})
	if _, err := s.Commit(t.Context(), u); err != nil || !errors.Is(lookUp, context.DeadlineExceeded) {
		t.Errorf("append: %v; look-up: %v", err, lookUp)
	}
}

// Broker c is cut off, and answers first. A server that reaches no other one must not believe it either.
func TestBrokersVote(t *testing.T) {
	for _, others := range []kafka.Brokers{{1: "a", 2: "b"}, nil} {
		answers := make(chan kafka.Brokers, 3)
		for _, a := range []kafka.Brokers{{1: "a", 2: "b", 3: "c"}, others, others} {
			answers <- a
		}
		if got := kafka.Majority(answers, 3); !maps.Equal(got, others) {
			t.Errorf("%v, not %v", got, others)
		}
	}
}

// Without the majority, a server cannot know that something is missing: it may have been stored elsewhere.
func TestMinorityRefusesNothing(t *testing.T) {
	p := store.Partition{Topic: create(t, open(t), 1)}
	s := open(t)
	id, err := s.InitProducer(t.Context(), "")
	if err == nil {
		_, err = commit(t.Context(), s, p, id.ID, 0, "a")
	}
	if err != nil {
		t.Fatal(err)
	}
	s.LoseTouch()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
	defer cancel()
	var all sync.WaitGroup
	for missing, call := range map[string]func() (any, error){
		"sequence": func() (any, error) { return commit(ctx, s, p, id.ID, 5, "b") },
		"offset": func() (any, error) {
			return s.Read(ctx, store.Read{Partition: p, Offset: 5, MaxRecords: 1, MaxBytes: 1})
		},
		"trim":  func() (any, error) { return s.Trim(ctx, p, 5) },
		"name":  func() (any, error) { return s.Name(ctx, "new") },
		"topic": func() (any, error) { return s.Topic(ctx, "new") },
	} {
		all.Go(func() {
			if _, err := call(); store.CodeOf(err) != store.CodeNotReady && !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: %v", missing, err)
			}
		})
	}
	all.Wait()
}

// The same for a commit beyond the end, if the server is cut off after the transaction has begun.
func TestMinorityRefusesNoCommit(t *testing.T) {
	p := store.Partition{Topic: create(t, open(t), 1)}
	s := open(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	_, err := s.Commit(ctx, store.Unit{
		Caller:    caller(sync.OnceValue(func() error { s.LoseTouch(); return nil })),
		Positions: []store.PositionCommit{{Partition: p, Consumer: p.Topic, NextOffset: 5}},
	})
	if store.CodeOf(err) != store.CodeNotReady && !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

// A batch without a producer is not repeated after an unclear error, so it must not go to a broker that has left.
func TestLeaderHasLeft(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: create(t, s, 1)}
	plain := store.Append{Partition: p, Batch: storetest.Texts("a")}
	s.LeaderIsGone(p.Topic)
	if _, err := storetest.Append(t.Context(), s, "", plain); err != nil {
		t.Fatal(err)
	}
	s.LeaderIsBroken(p.Topic)
	_, _ = storetest.Append(t.Context(), s, "", plain)
	if _, err := storetest.Append(t.Context(), s, "", plain); err != nil {
		t.Errorf("the next batch fails, too: %v", err)
	}
}

// A server that still remembers the deleted topic must not leave out what the producer has stored in the new one.
func TestNameInNewTopic(t *testing.T) {
	s, other := open(t), open(t)
	u := byKeyAndName(t, s)["name"]
	name := u.Appends[0].Partition.Topic
	if _, err := other.Topic(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	err := s.DeleteTopic(t.Context(), name)
	if err == nil {
		_, err = s.CreateTopic(t.Context(), name, 3, s.DefaultConfig())
	}
	if err == nil {
		_, err = s.Commit(t.Context(), u)
	}
	if err != nil {
		t.Fatal(err)
	}
	other.JustLoaded(name)
	if n, _, err := other.ClaimName(t.Context(), name, ""); err != nil || len(n.States) != 1 {
		t.Errorf("%+v, %v", n, err)
	}
}

// A broker that has just come back counts as alive, so a vote has to be about what it has said.
func TestOldMetadata(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: create(t, s, 1)}
	if _, err := withKey(t, s, p, "key", "a"); err != nil { // now all replicas exist
		t.Fatal(err)
	}
	for off := range int32(2) {
		results, err := s.Votes(t.Context(), p.Topic, off)
		if err != nil || slices.ContainsFunc(results, func(err error) bool { return (err == nil) != (off == 0) }) {
			t.Errorf("off by %d: %v, %v", off, results, err)
		}
	}
}

func TestRewrittenJSON(t *testing.T) {
	s := open(t)
	for by, u := range byKeyAndName(t, s) {
		send := func(form batch.Form, value string) ([]store.Ack, error) {
			var b batch.Builder
			b.Add(new(record(form, value)))
			u.Appends[len(u.Appends)-1].Batch = b.Build()
			return s.Commit(t.Context(), u)
		}
		for i, value := range []string{`{"a":1,"b":2}`, `{"b":2.0, "a":1}`} {
			if acks, err := send(batch.FormJSON, value); err != nil || acks[0].Duplicate != (i > 0) {
				t.Errorf("by %s, %s: %+v, %v", by, value, acks, err)
			}
		}
		for form, value := range map[batch.Form]string{batch.FormJSON: `{"a":1,"b":3}`, batch.FormText: `{"b":2,"a":1}`} {
			if _, err := send(form, value); store.CodeOf(err) != store.CodeKeyReused && store.CodeOf(err) != store.CodeSequenceReused {
				t.Errorf("by %s, %s: %v", by, value, err)
			}
		}
	}
}
