package wal

import (
	"reflect"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
	"github.com/oncelog/oncelog/store/sequence"
)

var sixteenBytes = strings.Repeat("0123", 4)

// examples has each kind of entry and of event, with the bytes that FORMAT.md prescribes for it.
var examples = []struct {
	name    string
	entry   Entry
	encoded string
}{
	{
		"batch",
		Entry{Type: TypeEvent, UID: 7, Event: event.Event{
			Kind: event.KindBatch, Offset: 300, Number: 4, At: 9, Count: 2, Length: 3, CRC: 0x0a0b0c0d, Batch: []byte("abc"),
		}},
		"\x01\x07\xac\x02\x04" + "\x01\x09\x00\x02\x03\x0a\x0b\x0c\x0d" + "abc",
	},
	{
		"batch of a named producer",
		Entry{Type: TypeEvent, UID: 7, Event: event.Event{
			Kind: event.KindBatch, At: 9, Count: 1, Length: 1, Batch: []byte("a"),
			Named: true, Producer: &store.ProducerSeq{ID: 4, Epoch: 5, BaseSeq: 6},
			Digest: sequence.Digest([]byte(sixteenBytes)),
		}},
		"\x01\x07\x00\x00" + "\x01\x09\x03\x01\x01\x00\x00\x00\x00" + "\x04\x05\x06" + sixteenBytes + "a",
	},
	{
		"expiry",
		Entry{Type: TypeEvent, UID: 7, Event: event.Event{Kind: event.KindExpiry, Offset: 3, Number: 4, At: 9, PID: 5}},
		"\x01\x07\x03\x04" + "\x02\x09\x05",
	},
	{
		"tombstone limit",
		Entry{
			Type: TypeEvent, UID: 7,
			Event: event.Event{Kind: event.KindTombstoneLimit, Offset: 3, Number: 4, At: 9, Tombstones: 6},
		},
		"\x01\x07\x03\x04" + "\x03\x09\x06",
	},
	{"snapshot", Entry{Type: TypeSnapshot, UID: 7, Event: event.Event{At: 9}, Reason: "roll"}, "\x02\x07\x09\x04roll"},
	{"put", Entry{Type: TypePut, Bucket: row.InNames, Key: []byte("k"), Value: []byte("{}")}, "\x03\x0a\x01k\x02{}"},
	{"delete", Entry{Type: TypeDelete, Bucket: row.InNames, Key: []byte("k")}, "\x04\x0a\x01k"},
	{
		"idempotency key",
		Entry{Type: TypeKey, Key: []byte(sixteenBytes), Value: []byte("v")},
		"\x05" + sixteenBytes + "\x01v",
	},
}

func TestEncodingMatchesTheFormat(t *testing.T) {
	t.Parallel()
	for _, c := range examples {
		if got := c.entry.AppendEncoded(nil); string(got) != c.encoded {
			t.Errorf("%s: encoded as %q, want %q", c.name, got, c.encoded)
		}

		var got Entry
		input := row.Reader{Rest: []byte(c.encoded + "next")}
		if err := got.DecodeFrom(&input); err != nil || !reflect.DeepEqual(got, c.entry) {
			t.Errorf("%s: decoded as %+v, %v; want %+v", c.name, got, err, c.entry)
		}
		if string(input.Rest) != "next" {
			t.Errorf("%s: the rest of the input is %q, want %q", c.name, input.Rest, "next")
		}
	}
}

func TestEntriesKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	for _, n := range rowtest.LargeNumbers() {
		for _, c := range examples {
			want := withNumbersFrom(n, c.entry)

			var got Entry
			input := row.Reader{Rest: want.AppendEncoded(nil)}
			if err := got.DecodeFrom(&input); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: decoded as %+v, %v; want %+v", c.name, got, err, want)
			}
		}
	}
}

// withNumbersFrom gives each 64-bit number that the entry stores a different value, starting at n.
func withNumbersFrom(n int64, e Entry) Entry {
	if e.Type == TypeEvent || e.Type == TypeSnapshot {
		e.UID, e.At = uint64(n), n+1
	}
	if e.Type == TypeEvent {
		e.Offset, e.Number = n+2, uint64(n+3)
	}
	if e.Kind == event.KindExpiry {
		e.PID = n + 4
	}
	if e.Producer != nil {
		e.Producer = &store.ProducerSeq{ID: n + 5, Epoch: n + 6, BaseSeq: n + 7}
	}

	return e
}

func TestTruncatedEntriesAreCorrupt(t *testing.T) {
	t.Parallel()
	for _, c := range examples {
		for n := range len(c.encoded) {
			if err := new(Entry).DecodeFrom(&row.Reader{Rest: []byte(c.encoded[:n])}); err == nil {
				t.Errorf("%s: the first %d bytes decode without an error", c.name, n)
			}
		}
	}
}

// FuzzEntry checks that whatever decodes without an error survives another round trip.
func FuzzEntry(f *testing.F) {
	for _, c := range examples {
		f.Add([]byte(c.encoded))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		var first, second Entry
		if first.DecodeFrom(&row.Reader{Rest: input}) != nil {
			return
		}

		err := second.DecodeFrom(&row.Reader{Rest: first.AppendEncoded(nil)})
		if err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("after a round trip, got %+v, %v; want %+v", second, err, first)
		}
	})
}
