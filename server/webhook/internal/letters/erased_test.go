package letters

import "testing"

func TestErasedRangesAreExactUpToTheLimit(t *testing.T) {
	t.Parallel()
	d := newDeadTopic(t, 1)
	d.add(0, "c", 0, 2*maxErasedRanges+2)

	var even []Position
	for n := range int64(maxErasedRanges + 1) {
		even = append(even, Position{Offset: 2 * n})
	}

	erased := func(states *States, offset int64) bool {
		view := d.consumerView(states)
		l, _ := view.Find(Position{Offset: offset})
		return view.RecordErased(l)
	}

	states := d.consumerView(nil).FlagErased(even[1:])
	if erased(states, 0) || !erased(states, 2) || erased(states, 3) {
		t.Errorf("the first runs are %v, want offset 2 erased, but not 0 or 3", states.Erased[0][:2])
	}
	if again := d.consumerView(states).FlagErased([]Position{{Offset: 2}, {Partition: 7}}); again != nil {
		t.Error("FlagErased returned new states although nothing changed, want nil")
	}

	states = d.consumerView(states).FlagErased(even[:1])
	if len(states.Erased[0]) != 1 || !erased(states, 0) || !erased(states, 2*maxErasedRanges) ||
		erased(states, 2*maxErasedRanges+1) {
		t.Errorf("got %d runs, beginning with %v, want one from 0 to %d",
			len(states.Erased[0]), states.Erased[0][0], 2*maxErasedRanges)
	}
}
