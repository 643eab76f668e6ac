package letters

import (
	"errors"
	"testing"
)

func TestIndexKeepsTheFirstDeadLetters(t *testing.T) {
	t.Parallel()
	d := newDeadTopic(t, 1)
	d.add(0, "c", 0, MaxDeadLetters/2)
	d.add(0, "c", MaxDeadLetters/2, MaxDeadLetters/2)
	if view := d.consumerView(nil); !view.Complete() {
		t.Error("the list is incomplete at the limit, want it complete")
	}

	d.add(0, "c", MaxDeadLetters, 1)
	full := d.consumerView(nil)
	if _, why := full.snapshot.Incomplete(); !errors.Is(why, ErrTooMany) || d.consumerView(nil) != full {
		t.Errorf("beyond the limit, Incomplete = %v, want ErrTooMany and a view that stays the same", why)
	}

	d.trim(0, 1)
	view := d.consumerView(nil)
	if open, _ := view.Count(); !view.Complete() || open != MaxDeadLetters {
		t.Errorf("after a trim, %d dead letters are open, want a complete list of %d", open, MaxDeadLetters)
	}
}
