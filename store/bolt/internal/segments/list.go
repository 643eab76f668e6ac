package segments

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
)

// A List holds the segments of a partition, oldest first, and its earliest offset. The last segment is the active
// one, which takes the appends.
//
// A list is empty only while its partition is being created or loaded, and the methods that return a segment or
// FirstOffset must not be called then. Do not modify the segments that a list returns.
type List struct {
	all      []Segment
	earliest int64 // -1 until Trim has been called
}

// NewList returns the list of a partition whose rows have yet to be applied.
func NewList() List { return List{earliest: -1} }

// All returns the segments, oldest first.
func (l *List) All() []Segment { return l.all }

// Len returns the number of segments.
func (l *List) Len() int { return len(l.all) }

// Active returns the segment that takes the appends.
func (l *List) Active() *Segment { return &l.all[len(l.all)-1] }

// At returns the segment that contains an offset, or the nearest one.
func (l *List) At(offset int64) *Segment {
	after := sort.Search(len(l.all), func(i int) bool { return l.all[i].Base > offset })
	return &l.all[max(after-1, 0)]
}

// FirstOffset returns the base offset of the oldest segment. It is below Earliest if a trim has ended inside that
// segment.
func (l *List) FirstOffset() int64 { return l.all[0].Base }

// Earliest returns the lowest offset that clients may read.
func (l *List) Earliest() int64 { return l.earliest }

// Bytes returns the uncompressed size of all segments.
func (l *List) Bytes() (n int64) {
	for i := range l.all {
		n += l.all[i].Bytes
	}
	return n
}

// Apply adds a committed event to the active segment.
func (l *List) Apply(e *event.Event) { l.Active().Add(e) }

// ApplyRow adds a segment from its stored row, or updates the last segment if that has the same base offset.
func (l *List) ApplyRow(base int64, value []byte) error {
	seg := Segment{Base: base}
	if err := row.Decode(value, &seg.Row); err != nil {
		return err
	}

	if n := len(l.all); n > 0 && l.all[n-1].Base == base {
		l.all = l.all[:n-1]
	}
	l.all = append(l.all, seg)
	return nil
}

// Trim sets the earliest offset. It removes the segments that lie entirely below that offset, and returns them.
// The active segment always stays, because it records where the partition ends.
func (l *List) Trim(earliest int64) (dropped []Segment) {
	l.earliest = earliest
	n := 0
	for n < len(l.all)-1 && l.all[n].Next <= earliest {
		n++
	}
	if n > 0 {
		dropped, l.all = l.all[:n], slices.Clone(l.all[n:]) // copy, so that the dropped segments can be freed
	}
	return dropped
}

// FinishLoading checks that the rows that recovery has applied describe one range of offsets without a gap. Even
// if it fails, the list has a segment afterwards, so that a corrupt partition can still be described.
func (l *List) FinishLoading() error {
	if len(l.all) == 0 {
		l.all = []Segment{{}}
		return errors.New("it has no segment")
	}

	for i := 1; i < len(l.all); i++ {
		if a, b := &l.all[i-1], &l.all[i]; a.Next != b.Base {
			return fmt.Errorf("segment %d ends at %d, the next one begins at %d", a.Base, a.Next, b.Base)
		}
	}

	if l.earliest < 0 {
		return errors.New("its row is missing")
	}
	if l.earliest < l.FirstOffset() {
		return fmt.Errorf("the earliest offset %d is below the first segment %d", l.earliest, l.FirstOffset())
	}
	return nil
}
