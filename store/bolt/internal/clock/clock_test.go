package clock_test

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/bolt/internal/clock"
)

// machine has a wall clock that can be set.
type machine struct {
	start  time.Time
	passed time.Duration
}

func (m *machine) clock(saved clock.Row) *clock.Clock {
	c := clock.New(func() time.Time { return m.start.Add(m.passed) }, func() time.Duration { return m.passed })
	c.Start(saved)
	return c
}

func TestNothingAgesByAJump(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	m := &machine{start: time.Unix(1e9, 0)}
	c := m.clock(clock.Row{})
	first := c.Now()

	m.start, m.passed = m.start.Add(day), time.Second
	if age := c.Age(first, c.Now()); age != 1000 {
		t.Errorf("after one second and a jump, the age is %d ms, want 1000", age)
	}
	if at := c.After(first, 5000); at != first+day.Milliseconds()+5000 {
		t.Errorf("five seconds end after %d ms on the wall clock, want a day and 5000 ms", at-first)
	}

	m.start = m.start.Add(day)
	c = m.clock(c.Row())
	if got, want := c.Age(first, c.Now()), 1000+(15*time.Minute).Milliseconds(); got != want {
		t.Errorf("after a day without a server, the age is %d ms, want %d", got, want)
	}
}

func TestArrivalTimesNeverGoBack(t *testing.T) {
	t.Parallel()
	m := &machine{start: time.Unix(1e9, 0)}
	c := m.clock(clock.Row{})
	first := c.Now()

	m.start, m.passed = m.start.Add(-time.Hour), 10*time.Second
	if passed := c.Now() - first; passed != 9000 {
		t.Errorf("while the wall clock is behind, ten seconds count as %d ms, want 9000", passed)
	}
}
