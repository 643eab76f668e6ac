package bolt_test

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// secret returns the value of the record at an offset. It is random, so that it stays recognisable in a pack.
func secret(p store.Partition, offset int64, size int) []byte {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, p, offset))).Read(value)
	return value
}

// ledger is a partition of secrets, and what should be left of it.
type ledger struct {
	r        *rig
	p        store.Partition
	size     int // of each value
	next     int64
	earliest int64
	erased   map[int64]bool
}

func (r *rig) ledger(topic string, size int, segmentBytes int64) *ledger {
	return &ledger{
		r: r, size: size, erased: map[int64]bool{},
		p: r.createTopic(topic, func(c *store.Config) { c.SegmentBytes = segmentBytes }),
	}
}

func (l *ledger) batch(count int) store.Append {
	records := make([]batch.Record, count)
	for i := range records {
		records[i] = batch.Record{Value: secret(l.p, l.next+int64(i), l.size), Timestamp: batch.NoTimestamp}
	}
	return store.Append{Partition: l.p, Batch: storetest.Records(records...)}
}

// add appends batches of count records each.
func (l *ledger) add(batches, count int) {
	l.r.t.Helper()
	for range batches {
		if _, err := storetest.Append(ctx, l.r.Store, "", l.batch(count)); err != nil {
			l.r.t.Fatal(err)
		}
		l.next += int64(count)
	}
}

func (l *ledger) erase(offsets ...int64) {
	l.r.t.Helper()
	if _, err := l.r.Erase(ctx, store.Erasure{Partition: l.p, Offsets: offsets}); err != nil {
		l.r.t.Fatal(err)
	}
	for _, offset := range offsets {
		l.erased[offset] = true
	}
}

func (l *ledger) trim(before int64) {
	l.r.t.Helper()
	if _, err := l.r.Trim(ctx, l.p, before); err != nil {
		l.r.t.Fatal(err)
	}
	l.earliest = before
}

// read returns the offsets of the records from one on, and checks their values.
func (l *ledger) read(s *bolt.Store, from int64, limit int) (offsets []int64, err error) {
	for {
		got, err := s.Read(ctx, store.Read{Partition: l.p, Offset: from, MaxRecords: limit, MaxBytes: 1 << 20})
		if err != nil || from == got.Bounds.HighWatermark {
			return offsets, err
		}

		for _, b := range got.Batches {
			values, err := storetest.Values(b.Bytes)
			for i, v := range values {
				if at := b.BaseOffset + int64(i); v != string(secret(l.p, at, l.size)) {
					err = fmt.Errorf("offset %d has another value", at)
				} else if at >= from {
					offsets = append(offsets, at)
				}
			}
			if err != nil {
				return nil, err
			}
		}
		from = got.End(from)
	}
}

// expect reads everything from a store, which must have exactly the records that are left.
func (l *ledger) expect(s *bolt.Store) {
	l.r.t.Helper()
	var want []int64
	for offset := l.earliest; offset < l.next; offset++ {
		if !l.erased[offset] {
			want = append(want, offset)
		}
	}
	if got, err := l.read(s, l.earliest, 50); err != nil || !slices.Equal(got, want) {
		l.r.t.Fatalf("%v: read %d records, %v; want the %d that are left", l.p, len(got), err, len(want))
	}
}

// removed returns the offsets whose bytes must be gone after a tidying pass.
func (l *ledger) removed() (offsets []int64) {
	for offset := range l.next {
		if offset < l.earliest || l.erased[offset] {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}

// findIn returns those of some offsets whose values are in content. The end of a piece may cut one in two.
func (l *ledger) findIn(content []byte, offsets ...int64) (found []int64) {
	const sample = 8
	starts, seen := map[[sample]byte]int64{}, map[int64]bool{}
	var first [1 << 16]bool
	for _, offset := range offsets {
		value := secret(l.p, offset, l.size)
		for _, part := range [][]byte{value, value[len(value)-sample:]} {
			starts[[sample]byte(part)], first[int(part[0])<<8|int(part[1])] = offset, true
		}
	}

	for i := 0; i+sample <= len(content); i++ {
		if first[int(content[i])<<8|int(content[i+1])] {
			if offset, ok := starts[[sample]byte(content[i:])]; ok && !seen[offset] {
				seen[offset], found = true, append(found, offset)
			}
		}
	}
	return found
}

// expectGone expects content to have none of the records that were removed.
func (l *ledger) expectGone(what string, content []byte) {
	l.r.t.Helper()
	if found := l.findIn(content, l.removed()...); len(found) > 0 {
		l.r.t.Fatalf("%s has %d removed records of %v, such as offset %d", what, len(found), l.p, found[0])
	}
}

func (r *rig) tidy() {
	r.t.Helper()
	if err := r.Tidy(ctx); err != nil {
		r.t.Fatalf("tidy: %v", err)
	}
}
