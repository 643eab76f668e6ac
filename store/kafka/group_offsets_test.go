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
)

// A staleOffsetsConn can make a group seem empty once, as it would at a broker that was cut off before the group's
// first write.
type staleOffsetsConn struct {
	net.Conn
	armed *atomic.Bool
}

func (c staleOffsetsConn) Write(b []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(b[4:])) == kmsg.OffsetFetch && c.armed.Swap(false) {
		// The other name has the same hash in Java, and so the same coordinator.
		b = bytes.Replace(b, []byte("oncelog-"), []byte("pOcelog-"), 1)
	}
	return c.Conn.Write(b)
}

// A retry is neither stored again nor refused because a broker has responded with stale group offsets.
func TestRetryIgnoresStaleGroupOffsets(t *testing.T) {
	var armed atomic.Bool
	s := openWrapped(t, func(c net.Conn) net.Conn { return staleOffsetsConn{c, &armed} })
	for by, u := range keyedAndNamedWrites(t, s) {
		if _, err := s.Commit(t.Context(), u); err != nil {
			t.Fatal(err)
		}

		u.Caller = caller(sync.OnceValue(func() error { armed.Store(true); return nil }))
		acks, err := s.Commit(t.Context(), u)

		if err != nil || !acks[0].Duplicate {
			t.Errorf("by %s: the retry got %+v, %v; want a duplicate", by, acks, err)
		}
		if got := valuesByOffset(t, s, u.Appends[0].Partition); len(got) != 2 {
			t.Errorf("by %s: the partition has %v, want 2 records", by, got)
		}
		if armed.Load() {
			t.Errorf("by %s: the retry sent no OffsetFetch, want one that gets a stale response", by)
		}
	}
}

// A lookup of a named producer gets no response while one of its transactions is open.
func TestLookUpWaitsForATransaction(t *testing.T) {
	s := open(t)
	u := keyedAndNamedWrites(t, s)["name"]
	if _, err := s.Commit(t.Context(), u); err != nil {
		t.Fatal(err)
	}

	var errLookup error
	u.Appends[0].Producer.BaseSeq = 2
	u.Caller = beforeCommit(func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		_, errLookup = s.Producer(ctx, u.Appends[0].Producer.ID)
		return nil
	})

	if _, err := s.Commit(t.Context(), u); err != nil {
		t.Errorf("Commit = %v, want success", err)
	}
	if !errors.Is(errLookup, context.DeadlineExceeded) {
		t.Errorf("the lookup during the transaction got %v, want it to wait until its deadline", errLookup)
	}
}

// A broker that has just come back counts as alive, so a vote must confirm the metadata that it has reported.
func TestVotesRejectStaleMetadata(t *testing.T) {
	s := open(t)
	p := store.Partition{Topic: createTopic(t, s, 1)}
	if _, err := appendWithKey(t, s, p, "key", "a"); err != nil { // now all replicas exist
		t.Fatal(err)
	}

	for skew := range int32(2) {
		results, err := s.ConfirmSkewedMetadata(t.Context(), p.Topic, skew)
		wantConfirmed := skew == 0
		if err != nil || slices.ContainsFunc(results, func(err error) bool { return (err == nil) != wantConfirmed }) {
			t.Errorf("skew %d: the votes got %v, %v; want confirmed = %t for each", skew, results, err, wantConfirmed)
		}
	}
}

// A retry whose JSON is only formatted differently is a duplicate. One with another value or form is refused.
func TestRetryWithReformattedJSONIsADuplicate(t *testing.T) {
	s := open(t)
	for by, u := range keyedAndNamedWrites(t, s) {
		send := func(form batch.Form, value string) ([]store.Ack, error) {
			var b batch.Builder
			b.Add(new(record(form, value)))
			u.Appends[len(u.Appends)-1].Batch = b.Build()
			return s.Commit(t.Context(), u)
		}

		for i, value := range []string{`{"a":1,"b":2}`, `{"b":2.0, "a":1}`} {
			if acks, err := send(batch.FormJSON, value); err != nil || acks[0].Duplicate != (i > 0) {
				t.Errorf("by %s: %s got %+v, %v; want Duplicate = %t", by, value, acks, err, i > 0)
			}
		}

		changed := map[batch.Form]string{batch.FormJSON: `{"a":1,"b":3}`, batch.FormText: `{"b":2,"a":1}`}
		for form, value := range changed {
			_, err := send(form, value)
			if code := store.CodeOf(err); code != store.CodeKeyReused && code != store.CodeSequenceReused {
				t.Errorf("by %s: %s got %v, want key-reused or sequence-reused", by, value, err)
			}
		}
	}
}
