package position_test

import (
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/internal/position"
	"github.com/oncelog/oncelog/store/offsets"
)

// An older release kept no past, so it is unknown how its position was reached. Its done offsets count as handled.
func TestPastOfAnOlderReleaseBeginsAtItsPosition(t *testing.T) {
	at := position.Position{Next: 5, Done: offsets.Of(offsets.Range{First: 7, Last: 7})}
	past := position.Past{}.After(at, &store.PositionCommit{NextOffset: 9}, 0, position.PastRanges)
	if want := (store.Past{Kept: true, Handled: at.Done, From: 5}); past.Shown() != want {
		t.Errorf("got %+v, want %+v", past.Shown(), want)
	}
}
