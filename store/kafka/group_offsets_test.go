package kafka_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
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
	named := store.Append{
		Partition: store.Partition{Topic: topic, Number: 2}, Producer: &store.ProducerSeq{ID: n.ID},
		Batch: storetest.Texts("a", "b"),
	}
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
			if _, err := send(form, value); store.CodeOf(err) != store.CodeKeyReused &&
				store.CodeOf(err) != store.CodeSequenceReused {
				t.Errorf("by %s, %s: %v", by, value, err)
			}
		}
	}
}
