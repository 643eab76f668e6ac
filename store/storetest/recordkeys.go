package storetest

import (
	"bytes"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

func testRecordKeys(t *testing.T, f Factory) {
	t.Run("unsupported", func(t *testing.T) {
		e := newEnv(t, f)
		if e.has("record-keys") {
			t.Skip("the engine has keys for records")
		}
		_, err := e.Commit(e.ctx, e.eachKeyed(e.topic(), "a"))
		e.coded("keys for records", err, store.CodeUnsupported)
	})
	for name, test := range map[string]func(*env){
		"overlap":    recordKeysOverlap,
		"same-keys":  recordKeysAreKeys,
		"refusal":    recordKeysRefusal,
		"closed":     recordKeysClosed,
		"expiry":     recordKeysExpiry,
		"concurrent": recordKeysConcurrent,
		"restart":    recordKeysRestart,
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, f)
			e.needs("record-keys", "keys", "key-lookup", "conditions")
			test(e)
		})
	}
}

// eachKeyed returns a unit of records whose values are their idempotency keys.
func (e *env) eachKeyed(p store.Partition, keys ...string) store.Unit {
	return store.Unit{Principal: e.principal, RecordKeys: &store.RecordKeys{Texts: keys}, Appends: []store.Append{plain(p, keys...)}}
}

// eachStored commits records with keys, and expects those of fresh to be stored as one batch at an offset.
func (e *env) eachStored(p store.Partition, keys, fresh []string, offset int64) store.Ack {
	e.t.Helper()
	u, want := e.eachKeyed(p, keys...), Texts(fresh...)
	acks, err := e.Commit(e.ctx, u)
	if err != nil || acks[0].Duplicate || acks[0].BaseOffset != offset || acks[0].LastOffset != offset+int64(len(fresh))-1 ||
		int(acks[0].DuplicateRecords) != len(keys)-len(fresh) || acks[0].DuplicateBytes != len(u.Appends[0].Batch.Bytes)-len(want.Bytes) {
		e.t.Fatalf("%q: %+v, %v; want %q stored at %d", keys, acks, err, fresh, offset)
	}
	got, err := e.Read(e.ctx, store.Read{Partition: p, Offset: offset, MaxRecords: len(fresh), MaxBytes: 1 << 20})
	if err != nil || !e.f.Traits.Records && !bytes.Equal(got.Batches[0].Bytes, want.Bytes) {
		e.t.Fatalf("the batch at %d is not that of %q: %v", offset, fresh, err)
	}
	return acks[0]
}

// eachKnown commits records with keys, and expects all to be left out.
func (e *env) eachKnown(p store.Partition, keys ...string) {
	e.t.Helper()
	acks, err := e.Commit(e.ctx, e.eachKeyed(p, keys...))
	if err != nil || !acks[0].Duplicate || acks[0].BaseOffset != -1 || int(acks[0].DuplicateRecords) != len(keys) {
		e.t.Fatalf("%q: %+v, %v; want all left out", keys, acks, err)
	}
}

// nthOf returns the answer that a record of a batch would have got on its own.
func nthOf(ack store.Ack, n int64) store.Ack {
	ack.BaseOffset += n
	ack.LastOffset = ack.BaseOffset
	return ack
}

// recordKeysOverlap: known records are left out, in whichever partition they are, and each key has its own offset.
func recordKeysOverlap(e *env) {
	p := e.topic(func(c *store.Config) { c.RequireIdempotence = true })
	first := e.eachStored(p, []string{"a", "b", "a", "c"}, []string{"a", "b", "c"}, 0)
	e.grow(p.Topic, 2)
	q := store.Partition{Topic: p.Topic, Number: 1}
	second := e.eachStored(q, []string{"c", "d", "b", "e", "d"}, []string{"d", "e"}, 0)
	e.eachKnown(p, "e", "a", "a")
	e.looked("c", p, nthOf(first, 2))
	e.looked("e", q, nthOf(second, 1))
	e.bounds(p, 0, 3)
	e.bounds(q, 0, 2)
	e.principal = "another"
	e.eachStored(p, []string{"a"}, []string{"a"}, 3)
}

// recordKeysAreKeys: the keys of records and of units are the same keys.
func recordKeysAreKeys(e *env) {
	p := e.topic()
	e.keyStored("unit", plain(p, "x", "y"), 0)
	first := e.eachStored(p, []string{"a", "unit", "b"}, []string{"a", "b"}, 2)
	e.keyRepeated("b", plain(p, "other"), nthOf(first, 1))
	e.keyReused("b", p, 3, plain(p, "b", "and more"))
	u := store.Unit{Principal: e.principal, Key: &store.Key{Text: "b", AnyPayload: true}, Appends: []store.Append{plain(p, "x", "y")}}
	if acks, err := e.Commit(e.ctx, u); err != nil || !sameAck(acks[0], nthOf(first, 1)) {
		e.t.Errorf("with any payload: %+v, %v", acks, err)
	}
}

// recordKeysRefusal: a refused unit uses up no key, and the limits count the records that would be left out.
func recordKeysRefusal(e *env) {
	p := e.topic(func(c *store.Config) { c.MaxBatchBytes = 3 })
	e.eachStored(p, []string{"a"}, []string{"a"}, 0)
	refused := func(code store.Code, change func(u *store.Unit)) {
		u := e.eachKeyed(p, "b", "c")
		change(&u)
		_, err := e.Commit(e.ctx, u)
		e.coded("records with keys", err, code)
	}
	refused(store.CodeTooLarge, func(u *store.Unit) { *u = e.eachKeyed(p, "a", "a", "b", "c") })
	refused(store.CodeOffsetMismatch, func(u *store.Unit) { u.Appends[0].ExpectedOffset = new(int64(7)) })
	refused(store.CodeInvalidArgument, func(u *store.Unit) { u.RecordKeys.Texts = []string{"b"} })
	e.eachStored(p, []string{"a", "b", "c"}, []string{"b", "c"}, 1)
}

// recordKeysClosed: a closed topic answers a retry, and takes nothing new.
func recordKeysClosed(e *env) {
	streams, ok := store.As[store.Streams](e.engine)
	if !ok {
		e.t.Skip("the engine closes no topics")
	}
	p := e.topic()
	e.eachStored(p, []string{"a", "b"}, []string{"a", "b"}, 0)
	if _, err := streams.CloseTopic(e.ctx, p.Topic); err != nil {
		e.t.Fatal(err)
	}
	e.eachKnown(p, "b", "a")
	_, err := e.Commit(e.ctx, e.eachKeyed(p, "b", "c"))
	e.coded("a new record", err, store.CodeTopicClosed)
	e.unknownKey("c", p.Topic)
}

// recordKeysExpiry: each key lasts from when its own record was stored.
func recordKeysExpiry(e *env) {
	if e.f.Traits.RealTime {
		e.t.Skip("the engine has a clock of its own")
	}
	p := e.topic(func(c *store.Config) { c.IdempotencyMs = 10 * second })
	long := e.eachKeyed(p, "long")
	long.RecordKeys.AtLeast = time.Minute
	if acks, err := e.Commit(e.ctx, long); err != nil || acks[0].KeyExpiresAt.Sub(acks[0].AppendedAt) != time.Minute {
		e.t.Fatalf("%+v, %v", acks, err)
	}
	e.eachStored(p, []string{"a"}, []string{"a"}, 1)
	e.clock.Add(10*time.Second - time.Millisecond)
	e.eachStored(p, []string{"a", "b"}, []string{"b"}, 2)
	e.clock.Add(time.Millisecond)
	e.eachStored(p, []string{"a", "b", "long"}, []string{"a"}, 3)
}

func numbered(from, to int) (keys []string) {
	for n := from; n < to; n++ {
		keys = append(keys, strconv.Itoa(n))
	}
	return keys
}

// recordKeysConcurrent: of units that overlap at the same time, one stores each key.
func recordKeysConcurrent(e *env) {
	const workers, keys = 8, 240
	p := e.topic()
	var stored atomic.Int64
	var all sync.WaitGroup
	for w := range workers {
		all.Go(func() {
			for some := range slices.Chunk(numbered(0, keys), 20+3*w) {
				acks, err := e.Commit(e.ctx, e.eachKeyed(p, some...))
				if err != nil {
					e.t.Error(err)
					return
				}
				stored.Add(int64(len(some) - int(acks[0].DuplicateRecords)))
			}
		})
	}
	all.Wait()
	if e.bounds(p, 0, keys); stored.Load() != keys {
		e.t.Errorf("%d records were said to be stored, want %d", stored.Load(), keys)
	}
}

// recordKeysRestart: the keys survive restarts and kills, each with its offset.
func recordKeysRestart(e *env) {
	if e.f.Reopen == nil {
		e.t.Skip("the engine cannot be restarted")
	}
	const step = 300
	p := e.topic()
	for round := range 3 {
		from, to := round*step, (round+1)*step
		first := e.eachStored(p, numbered(from/2, to), numbered(from, to), int64(from))
		e.restart(round%2 == 0)
		e.eachKnown(p, numbered(0, to)...)
		for _, n := range []int{0, 1, 200, step - 1} {
			e.looked(strconv.Itoa(from+n), p, nthOf(first, int64(n)))
		}
	}
}
