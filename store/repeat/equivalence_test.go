package repeat_test

import (
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/repeat"
)

// A record that differs from the stored one in any field is refused. As a duplicate, it would be acknowledged and lost.
func TestEveryFieldIsCompared(t *testing.T) {
	t.Parallel()
	type change func(*batch.Record)
	unchanged := func(*batch.Record) {}
	withHeader := func(name, value string) change {
		return func(r *batch.Record) { r.Headers = []batch.Header{{Name: name, Value: value}} }
	}

	for name, c := range map[string]struct{ stored, sent change }{
		"key":                  {unchanged, func(r *batch.Record) { r.Key = []byte("other") }},
		"empty and no key":     {func(r *batch.Record) { r.Key = []byte{} }, func(r *batch.Record) { r.Key = nil }},
		"timestamp":            {func(r *batch.Record) { r.Timestamp = 1 }, func(r *batch.Record) { r.Timestamp = 2 }},
		"added timestamp":      {unchanged, func(r *batch.Record) { r.Timestamp = 0 }},
		"value":                {unchanged, func(r *batch.Record) { r.Value = []byte("[2]") }},
		"value and tombstone":  {unchanged, func(r *batch.Record) { r.Value = nil }},
		"tombstone and value":  {func(r *batch.Record) { r.Value = nil }, unchanged},
		"text instead of JSON": {unchanged, func(r *batch.Record) { r.ValueForm = batch.FormText }},
		"JSON instead of text": {func(r *batch.Record) { r.ValueForm = batch.FormText }, unchanged},
		"header's name":        {withHeader("a", "1"), withHeader("b", "1")},
		"header's value":       {withHeader("a", "1"), withHeader("a", "2")},
		"added header":         {unchanged, withHeader("a", "1")},
		"missing header":       {withHeader("a", "1"), unchanged},
		"order within a name": {
			func(r *batch.Record) { r.Headers = []batch.Header{{Name: "a", Value: "1"}, {Name: "a", Value: "2"}} },
			func(r *batch.Record) { r.Headers = []batch.Header{{Name: "a", Value: "2"}, {Name: "a", Value: "1"}} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			// The last record of a batch has the difference. The retry's JSON is always formatted differently.
			build := func(count int, value string, edit change) batch.Batch {
				var b batch.Builder
				for i := range count {
					record := jsonRecord(value)
					if i == count-1 {
						edit(&record)
					}
					b.Add(&record)
				}
				return b.Build()
			}

			f := newFixture(t)
			for count := 1; count <= 2; count++ {
				stored, sent := build(count, "[1]", c.stored), build(count, "[ 1]", c.sent)
				id := f.newProducerID()
				offset := f.mustStore(producerAppend(id, 0, 0, stored))
				f.wantRepeat(producerAppend(id, 0, 0, sent), offset)

				f.makeOld(id, int64(count))
				f.wantRepeat(producerAppend(id, 0, 0, sent), offset)
				f.wantRepeat(producerAppend(id, 0, 0, stored), asDuplicate)

				key := strconv.Itoa(count)
				f.mustCommit(keyedUnit(key, stored))
				if acks, err := f.Commit(t.Context(), keyedUnit(key, sent)); store.CodeOf(err) != store.CodeKeyReused {
					t.Errorf("%d records with a key: got %+v, %v; want key-reused", count, acks, err)
				}
			}
		})
	}
}

// A Go program that builds its headers from a map has them in another order each time.
func TestOrderOfHeadersWithDifferentNamesIsIgnored(t *testing.T) {
	t.Parallel()
	withHeaders := func(headers ...batch.Header) batch.Batch {
		record := jsonRecord("1")
		record.Headers = headers
		var b batch.Builder
		b.Add(&record)
		return b.Build()
	}
	a1, a2, b1 := batch.Header{Name: "a", Value: "1"}, batch.Header{Name: "a", Value: "2"}, batch.Header{Name: "b", Value: "1"}
	stored, sent := withHeaders(a2, b1, a1), withHeaders(b1, a2, a1)

	f := newFixture(t)
	id := f.newProducerID()
	f.mustStore(producerAppend(id, 0, 0, stored))
	if ack, err := f.commit(producerAppend(id, 0, 0, sent)); err != nil || !ack.Duplicate {
		t.Errorf("with a sequence: got %+v, %v; want a duplicate", ack, err)
	}
	f.makeOld(id, 1)
	f.wantRepeat(producerAppend(id, 0, 0, sent), asDuplicate)

	f.mustCommit(keyedUnit("k", stored))
	if acks, err := f.Commit(t.Context(), keyedUnit("k", sent)); err != nil || !acks[0].Duplicate {
		t.Errorf("with a key: got %+v, %v; want a duplicate", acks, err)
	}
}

// A batch is no retry of one that only begins or ends like it, or that has its records under other sequences.
func TestSimilarBatchesAreRefused(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.newProducerID()
	f.mustStore(producerAppend(id, 0, 0, jsonBatch("0")))
	f.mustStore(producerAppend(id, 0, 1, jsonBatch("1", "2")))
	f.mustStore(producerAppend(id, 0, 3, jsonBatch("2")))
	f.makeOld(id, 4)
	f.wantRepeat(producerAppend(id, 0, 2, jsonBatch("1", "2")), 1)
	f.wantRepeat(producerAppend(id, 0, 2, jsonBatch("2", "2")), asDuplicate)

	f.mustCommit(keyedUnit("k", jsonBatch("1", "2")))
	for _, values := range [][]string{{"1.0"}, {"1.0", "2", "3"}, {"1.0", "2", "2"}} {
		if acks, err := f.Commit(t.Context(), keyedUnit("k", jsonBatch(values...))); store.CodeOf(err) != store.CodeKeyReused {
			t.Errorf("the values %q after 1 and 2: got %+v, %v; want key-reused", values, acks, err)
		}
	}
}

// No memory limit accounts for comparisons, so they must be small. A map for each object would take 140 MiB here.
func TestComparisonsAreSmall(t *testing.T) {
	text := "[" + strings.Repeat(strings.Repeat(`{"":`, 30)+"0"+strings.Repeat("}", 30)+",", 7000)
	a, b := []byte(text+"1]"), []byte(text+"1.0]")

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	same := repeat.SameJSON(a, b)
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; !same || n > 50<<20 {
		t.Errorf("SameJSON = %t and allocated %d MiB, want true and at most 50 MiB", same, n>>20)
	}
}

// The same tokens in a different structure are a different value.
func TestShapesDiffer(t *testing.T) {
	all := strings.Fields(`[] {} "" [[]] [{}] [[],[]] [[[]]] [1,2] [2,1] [[1],2] [[1,2]] [1,[2]] ["a",1]
		{"a":1} {"a":"1"} {"1":"a"} {"a":1,"b":2} {"a":2,"b":1} {"a":{"b":2}} null "null" 1e11 11e1`)
	for _, a := range all {
		for _, b := range all {
			if repeat.SameJSON([]byte(a), []byte(b)) != (a == b) {
				t.Errorf("SameJSON(%s, %s) = %t, want %t", a, b, a != b, a == b)
			}
		}
	}
}
