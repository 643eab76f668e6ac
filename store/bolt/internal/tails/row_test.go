package tails

import (
	"reflect"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

// eventsOfEachKind begins with a batch of a deleted segment.
func eventsOfEachKind(n int64) []event.Event {
	number := uint64(n + 10)
	return []event.Event{
		{Kind: event.KindBatch, Number: number, Offset: n, At: n, Count: 2, Length: 100},
		{Kind: event.KindExpiry, Number: number + 1, Offset: n + 2, PID: n},
		{
			Kind: event.KindBatch, Number: number + 2, Offset: n + 2, Count: 1, CRC: 7, Length: 5, Batch: []byte("batch"),
			Producer: &store.ProducerSeq{ID: n, Epoch: n + 1, BaseSeq: n + 2}, Named: true,
		},
		{Kind: event.KindTombstoneLimit, Number: number + 3, Offset: n + 3, Tombstones: 9},
	}
}

func TestRowKeepsItsEvents(t *testing.T) {
	t.Parallel()
	for _, n := range rowtest.LargeNumbers() {
		want := eventsOfEachKind(n)
		if got, err := decode(nil, encode(want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v became %+v, %v", want, got, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	whole := encode(eventsOfEachKind(1))
	for n := range len(whole) + 1 {
		f.Add(whole[:n])
	}
	f.Add(encode([]event.Event{{Kind: event.KindBatch, Count: 1, Length: 9, Batch: []byte("short")}}))

	f.Fuzz(func(t *testing.T, value []byte) {
		events, err := decode(nil, value)
		if err != nil {
			return
		}

		for _, e := range events {
			if e.Batch != nil && int64(len(e.Batch)) != e.Length {
				t.Errorf("a batch has %d bytes, want %d", len(e.Batch), e.Length)
			}
		}
		if again, err := decode(nil, encode(events)); err != nil || !reflect.DeepEqual(again, events) {
			t.Errorf("%+v became %+v, %v", events, again, err)
		}
	})
}
