package letters

import "testing"

func TestNotesOfErasuresAreExactUntilTheyAreTooMany(t *testing.T) {
	t.Parallel()
	d := newDeadTopic(t, 1)
	d.add(0, "c", 0, 2*maxErasedRuns+2)
	var even []Position
	for n := range int64(maxErasedRuns + 1) {
		even = append(even, Position{Offset: 2 * n})
	}
	erased := func(marks *Marks, offset int64) bool {
		box := d.mailbox(marks)
		l, _ := box.Find(Position{Offset: offset})
		return box.RecordErased(l)
	}
	marks := d.mailbox(nil).NoteErased(even[1:])
	if erased(marks, 0) || !erased(marks, 2) || erased(marks, 3) {
		t.Errorf("the first runs are %v", marks.Erased[0][:2])
	}
	if again := d.mailbox(marks).NoteErased([]Position{{Offset: 2}, {Partition: 7}}); again != nil {
		t.Error("the marks would be written again, although nothing is new")
	}
	marks = d.mailbox(marks).NoteErased(even[:1])
	if len(marks.Erased[0]) != 1 || !erased(marks, 0) || !erased(marks, 2*maxErasedRuns) || erased(marks, 2*maxErasedRuns+1) {
		t.Errorf("%d runs, the first is %v", len(marks.Erased[0]), marks.Erased[0][0])
	}
}
