package codec

import (
	"errors"
	"slices"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

// KeyedRecords are the records of a body in which each has an idempotency key of its own.
type KeyedRecords struct {
	*Split
	Keys []string
	// Substituted says which records had no usable key, and got one from [place.KeyFinder.Substitute].
	Substituted []bool

	withoutKey *int64 // how many those are; nil: such records are refused
}

// FindKeys finds the idempotency key of each record.
func (s *Split) FindKeys(finder *place.KeyFinder, missing MissingKey) (KeyedRecords, error) {
	k := KeyedRecords{Split: s, Keys: make([]string, len(s.Values)), Substituted: make([]bool, len(s.Values))}
	if missing.Store {
		k.withoutKey = new(int64)
	}
	for i := range k.Keys {
		if text := s.JSON(i); text != nil {
			var err error
			if k.Keys[i], err = finder.Key(text); err == nil {
				continue
			}
			e, unusable := errors.AsType[*place.Error](err)
			if !unusable {
				return k, err
			}
			if !missing.Store {
				return k, missing.Advise(s.Fault(i, "has no idempotency key: "+problem.Shorten(e.Place.String())+" "+e.Cause))
			}
		}
		k.Keys[i], k.Substituted[i] = finder.Substitute(i), true
		*k.withoutKey++
	}
	return k, nil
}

// recordMemory is about how many bytes a record with an idempotency key takes besides its payload and the text of that
// key, here and in an engine.
const recordMemory = 96

// Memory returns about how many bytes the records take until they are stored, besides their payload.
func (k *KeyedRecords) Memory() (n int) {
	for _, key := range k.Keys {
		n += recordMemory + len(key)
	}
	return n
}

// Bulk is what stores the records of one request.
type Bulk struct {
	// Units has a unit for each partition that gets records. The first unit has the first record.
	Units []store.Unit
	// Keys are the idempotency keys of all records, in their order; nil if the request has one key for all.
	Keys []string
	// WithoutKey is how many records had no usable idempotency key; nil unless such records are stored.
	WithoutKey *int64
}

// Encode makes the units, each a copy of like with its own append and keys. partitionOf returns the partition of the
// i-th record, and describe gives it its record key and headers. The batches have no digests, because payloads are
// not compared.
func (k *KeyedRecords) Encode(like *store.Unit, partitionOf func(i int) store.Partition, describe func(i int, rec *batch.Record)) (Bulk, error) {
	d := newDecoder(nil)
	defer d.release()
	out := Bulk{Keys: k.Keys, WithoutKey: k.withoutKey}
	rec := batch.Record{Timestamp: batch.NoTimestamp}
	for _, group := range k.byPartition(partitionOf) {
		keys := *like.RecordKeys
		keys.Texts = make([]string, 0, len(group.records))
		d.builder.Reset()
		for _, i := range group.records {
			describe(int(i), &rec)
			k.setValue(&rec, int(i))
			if i == 0 { // what the request gives to all records must be within the limits of a record
				if d.limiter.record(&rec, nameIn("key")); d.limiter.err() != nil {
					return out, d.limiter.err()
				}
			}
			d.builder.Add(&rec)
			keys.Texts = append(keys.Texts, k.Keys[i])
		}
		u := *like
		u.RecordKeys, u.Appends = &keys, []store.Append{{Partition: group.partition, Batch: d.builder.Encode()}}
		out.Units = append(out.Units, u)
	}
	return out, nil
}

// recordGroup is the records that go to one partition, as their positions in the request.
type recordGroup struct {
	partition store.Partition
	records   []int32
}

// byPartition groups the records, and keeps their order.
func (k *KeyedRecords) byPartition(partitionOf func(i int) store.Partition) (groups []recordGroup) {
	index, at := map[int]int{}, -1
	for i := range k.Keys {
		if p := partitionOf(i); at < 0 || groups[at].partition.Number != p.Number {
			var known bool
			if at, known = index[p.Number]; !known {
				at, index[p.Number] = len(groups), len(groups)
				groups = append(groups, recordGroup{partition: p})
			}
		}
		groups[at].records = append(groups[at].records, int32(i))
	}
	if len(groups) < 2 { // the engine drops the repeats within a unit
		return groups
	}
	return k.withoutRepeats(groups)
}

// withoutRepeats keeps only the first record of each idempotency key. Units are committed in any order, so if two of
// them had the same key, the engine might store the later record and drop the earlier one.
func (k *KeyedRecords) withoutRepeats(groups []recordGroup) []recordGroup {
	repeated, seen := make([]bool, len(k.Keys)), make(map[string]bool, len(k.Keys))
	for i, key := range k.Keys {
		repeated[i], seen[key] = seen[key], true
	}
	for g := range groups {
		groups[g].records = slices.DeleteFunc(groups[g].records, func(i int32) bool { return repeated[i] })
	}
	return slices.DeleteFunc(groups, func(g recordGroup) bool { return len(g.records) == 0 })
}
