package offsets_test

import (
	"encoding/json"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store/offsets"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "0": "0", "3-3": "3", "3-4,5": "3-5", "12-40,42": "12-40,42", "007": "7",
		"0-9223372036854775806": "0-9223372036854775806",
	} {
		if s, err := offsets.Parse(text); err != nil || s.String() != want {
			t.Errorf("%q: got %q, %v; want %q", text, s, err, want)
		}
	}

	for _, text := range []string{
		",", "1,", ",1", "-1", "1-", "+1", "1-+2", " 1", "1, 2", "1-2-3", "a", "1.0", "1_0", "0x1", "٣",
		"4-3", "3,3", "3-5,5-6", "5,3", "9223372036854775807", "99999999999999999999",
	} {
		if s, err := offsets.Parse(text); err == nil {
			t.Errorf("Parse(%q) = %q, want an error", text, s)
		}
	}
}

func TestParseAtMostCountsRangesThatTouchAsOne(t *testing.T) {
	for text, fits := range map[string]bool{"": true, "0,2": true, "0,1,2-4,6,7": true, "0,2,4": false, "1,3,5,x": false} {
		s, err := offsets.ParseAtMost(text, 2)
		if (err == nil) != fits || !fits && err.Error() != "there are more than 2 ranges" {
			t.Errorf("ParseAtMost(%q, 2) = %q, %v; want it to fit: %t", text, s, err, fits)
		}
	}
}

func TestBinaryFormIsPinned(t *testing.T) {
	s := offsets.Of(
		offsets.Range{First: 12, Last: 40}, offsets.Range{First: 42, Last: 42}, offsets.Range{First: 343, Last: 344})
	wantEqual(t, "\x0c\x1c\x01\x00\xac\x02\x01", string(s.Append(nil)))
	wantEqual(t, 7, s.Size())

	for _, damaged := range []string{
		"\x01", "\x80", "\x01\x00\x00\x00", "\x81\x00\x00", "\xff\xff\xff\xff\xff\xff\xff\xff\x7f\x00",
	} {
		if s, err := offsets.Decode([]byte(damaged)); err == nil {
			t.Errorf("Decode(%q) = %q, want an error", damaged, s)
		}
	}
}

func TestSetAgreesWithListOfOffsets(t *testing.T) {
	const end = 400
	rng := rand.New(rand.NewPCG(1, 2))
	random := func() (offsets.Set, []int64) {
		var ranges []offsets.Range
		var list []int64
		for range rng.IntN(12) {
			first := rng.Int64N(end-40) - 5
			r := offsets.Range{First: first, Last: first + rng.Int64N(30) - 2}
			ranges = append(ranges, r)
			for o := max(r.First, 0); o <= r.Last; o++ {
				list = append(list, o)
			}
		}
		return offsets.Of(ranges...), list
	}

	setOf := func(list []int64, keep func(int64) bool) offsets.Set {
		var ranges []offsets.Range
		for _, o := range list {
			if keep(o) {
				ranges = append(ranges, offsets.Range{First: o, Last: o})
			}
		}
		return offsets.Of(ranges...)
	}

	for range 500 {
		a, inA := random()
		b, inB := random()
		wantEqual(t, setOf(inA, func(o int64) bool { return !slices.Contains(inB, o) }), a.Without(b))

		s, list := a.Union(b), slices.Compact(slices.Sorted(slices.Values(append(inA, inB...))))
		wantEqual(t, int64(len(list)), s.Count())
		wantEqual(t, setOf(list, func(int64) bool { return true }), s)
		wantEqual(t, len(slices.Collect(s.Ranges())), s.Len())
		wantEqual(t, len(list) == 0, s.Empty())
		for o := range int64(end) {
			wantEqual(t, slices.Contains(list, o), s.Contains(o))
		}

		at := rng.Int64N(end) - 5
		wantEqual(t, setOf(list, func(o int64) bool { return o >= at }), s.From(at))
		wantEqual(t, setOf(list, func(o int64) bool { return o < at }), s.Below(at))

		wantFirst, wantEnd := at, int64(math.MaxInt64)
		for slices.Contains(list, wantFirst) {
			wantFirst++
		}
		if i, _ := slices.BinarySearch(list, wantFirst); i < len(list) {
			wantEnd = list[i]
		}
		first, gapEnd := s.Gap(at)
		wantEqual(t, [2]int64{wantFirst, wantEnd}, [2]int64{first, gapEnd})
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"", "3-4,5", "12-40,42", "5,3", "0-9223372036854775806"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if s, err := offsets.Parse(text); err == nil {
			checkRoundTrips(t, s)
		}
	})
}

func FuzzDecode(f *testing.F) {
	for _, data := range []string{
		"", "\x0c\x1c\x01\x00", "\x01\x00\x00\x00", "\xfe\xff\xff\xff\xff\xff\xff\xff\x7f\x00\x00\x00",
	} {
		f.Add([]byte(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if s, err := offsets.Decode(data); err == nil {
			checkRoundTrips(t, s)
		}
	})
}

func wantEqual[T comparable](t *testing.T, want, got T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func checkRoundTrips(t *testing.T, s offsets.Set) {
	t.Helper()
	parsed, err := offsets.Parse(s.String())
	wantEqual(t, nil, err)
	wantEqual(t, s, parsed)

	var fromJSON offsets.Set
	text, err := json.Marshal(s)
	wantEqual(t, nil, errors.Join(err, json.Unmarshal(text, &fromJSON)))
	wantEqual(t, true, fromJSON.Equal(s))

	decoded, err := offsets.Decode(s.Append(nil))
	wantEqual(t, nil, err)
	wantEqual(t, s, decoded)
	wantEqual(t, s, offsets.Of(slices.Collect(s.Ranges())...))
}
