package segments

import (
	"math"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/clock"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// clockWith returns a clock that only measures ages.
func clockWith(jumps ...clock.Jump) *clock.Clock {
	clk := clock.New(nil, nil)
	clk.Set(clock.Row{Jumps: jumps})
	return clk
}

func applyRow(t *testing.T, l *List, seg Segment) {
	t.Helper()
	if err := l.ApplyRow(seg.Base, row.Encode(seg.Row)); err != nil {
		t.Fatal(err)
	}
}

// threeSegments returns segments with the base offsets 0, 10 and 20. Each was created when its one batch of 100
// bytes arrived, at the times 1000, 2000 and 3000.
func threeSegments(t *testing.T) *List {
	t.Helper()
	l, last := NewList(), Segment{}
	l.Trim(0)
	for i := range int64(3) {
		at := 1000 * (i + 1)
		applyRow(t, &l, last.Successor(at))
		l.Apply(&event.Event{Kind: event.KindBatch, Number: uint64(i), Offset: 10 * i, Count: 10, Length: 100, At: at})
		last = *l.Active()
		applyRow(t, &l, last) // a roll stores the old segment again before the new one
	}
	return &l
}

func bases(all []Segment) (out []int64) {
	for _, seg := range all {
		out = append(out, seg.Base)
	}
	return out
}

func TestEventsAndRolls(t *testing.T) {
	t.Parallel()
	l := threeSegments(t)
	l.Apply(&event.Event{Kind: event.KindExpiry, Number: 3, Offset: 30, At: 3500})
	applyRow(t, l, l.Active().Successor(4000))

	if want := (Segment{Base: 30, Row: Row{CreatedAt: 4000, Next: 30, LastAt: 3000, Events: 4}}); *l.Active() != want {
		t.Errorf("the active segment is %+v, want %+v", *l.Active(), want)
	}
	if err := l.FinishLoading(); err != nil || l.Len() != 4 || l.Bytes() != 300 {
		t.Errorf("FinishLoading = %v, with %d segments and %d bytes; want nil, 4 and 300", err, l.Len(), l.Bytes())
	}

	for offset, want := range map[int64]int64{-1: 0, 9: 0, 10: 10, 99: 30} {
		if got := l.At(offset).Base; got != want {
			t.Errorf("offset %d is in segment %d, want %d", offset, got, want)
		}
	}
}

func TestMustRollBefore(t *testing.T) {
	t.Parallel()
	config := &store.Config{SegmentBytes: 150, SegmentMs: 500}
	used, empty := Row{CreatedAt: 1000, Batches: 1, Bytes: 100}, Row{CreatedAt: 1000}
	for name, c := range map[string]struct {
		segment         Row
		batchBytes, now int64
		want            bool
	}{
		"the batch just fits":    {used, 50, 1499, false},
		"the batch is too large": {used, 51, 1000, true},
		"the segment is too old": {used, 1, 1500, true},
		"the segment is empty":   {empty, 999, 9999, false},
	} {
		segment := &Segment{Row: c.segment}
		if got := segment.MustRollBefore(c.batchBytes, config, clockWith(), c.now); got != c.want {
			t.Errorf("%s: MustRollBefore = %t, want %t", name, got, c.want)
		}
	}
}

func TestTrimDropsOnlyWholeClosedSegments(t *testing.T) {
	t.Parallel()
	for earliest, want := range map[int64][]int64{9: nil, 10: {0}, 25: {0, 10}, 30: {0, 10}} {
		l := threeSegments(t)
		if got := bases(l.Trim(earliest)); !slices.Equal(got, want) {
			t.Errorf("a trim to %d drops the segments %v, want %v", earliest, got, want)
		}
		if l.Earliest() != earliest || l.FirstOffset() != int64(10*len(want)) {
			t.Errorf("after a trim, the earliest offset is %d and the first segment %d, want %d and %d",
				l.Earliest(), l.FirstOffset(), earliest, 10*len(want))
		}
	}
}

func TestRetention(t *testing.T) {
	t.Parallel()
	const keep, long = store.Keep, 1_000_000
	for name, c := range map[string]struct {
		retentionMs, retentionBytes, segmentMs int64
		jumps                                  []clock.Jump
		roll                                   bool
		before                                 int64
	}{
		"no limit":                          {keep, keep, long, nil, false, 0},
		"the active segment is due to roll": {keep, keep, 1000, nil, true, 0},
		"exactly the age limit stays":       {2000, keep, long, nil, true, 10},
		"everything is too old":             {999, keep, long, nil, true, 30},
		"a clock jump does not count":       {2200, keep, long, []clock.Jump{{At: 4000, Excess: 900}}, false, 0},
		"the size limit must remain":        {keep, 201, long, nil, false, 0},
		"exactly the size limit remains":    {keep, 200, long, nil, false, 10},
		"size spares the active segment":    {keep, 0, long, nil, false, 20},
	} {
		config := &store.Config{RetentionMs: c.retentionMs, RetentionBytes: c.retentionBytes, SegmentMs: c.segmentMs}
		roll, before := threeSegments(t).Retention(config, clockWith(c.jumps...), 4000)
		if roll != c.roll || before != c.before {
			t.Errorf("%s: roll %v and delete before %d, want %v and %d", name, roll, before, c.roll, c.before)
		}
	}
}

func TestNextRetentionTime(t *testing.T) {
	t.Parallel()
	l := threeSegments(t)
	for retentionMs, want := range map[int64]int64{store.Keep: 8000, 11_000: 8000, 9000: 7500, 3000: 4000} {
		if got := l.NextRetentionTime(&store.Config{SegmentMs: 5000, RetentionMs: retentionMs}, clockWith()); got != want {
			t.Errorf("with a retention of %d ms: got %d, want %d", retentionMs, got, want)
		}
	}

	applyRow(t, l, l.Active().Successor(4000))
	l.Trim(30)
	if got := l.NextRetentionTime(&store.Config{SegmentMs: 5000, RetentionMs: 4000}, clockWith()); got != math.MaxInt64 {
		t.Errorf("an empty partition is due at %d, want never", got)
	}
}

func TestFinishLoadingNoticesAMissingRow(t *testing.T) {
	t.Parallel()
	all := threeSegments(t).All()
	for name, c := range map[string]struct {
		segments []Segment
		earliest int64
	}{
		"every segment":       {nil, 0},
		"the first segment":   {all[1:], 0},
		"the middle segment":  {[]Segment{all[0], all[2]}, 0},
		"the partition's row": {all, -1},
	} {
		l := NewList()
		l.Trim(c.earliest)
		for _, seg := range c.segments {
			applyRow(t, &l, seg)
		}

		if err := l.FinishLoading(); err == nil || l.Len() == 0 {
			t.Errorf("without %s: FinishLoading = %v, with %d segments; want an error and at least one",
				name, err, l.Len())
		}
	}
}
