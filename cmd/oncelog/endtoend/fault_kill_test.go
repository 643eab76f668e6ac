package endtoend

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

var killRounds = flag.Int("kill.rounds", testrun.Size(10, 25), "rounds of TestKills")

// TestKills appends from many producers while the server is killed again and again:
// nothing that was confirmed may be lost, nothing may be there twice, and there may be
// no gap, neither in offsets nor in a producer's sequence.
func TestKills(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--reorder-wait", "20ms")
	l := startLoad(t, g, crashWorkers, 5*time.Second)
	reader := newLogReader()
	for round := range *killRounds {
		time.Sleep(time.Duration(1+rand.IntN(40)) * time.Millisecond) // the kill is to come at any moment
		confirmed := l.h.takeNewlyConfirmed()
		g.restart(true)
		reader.read(t, g)
		for _, c := range confirmed {
			if at, ok := reader.found[c.payload]; !ok || at != c.offset {
				t.Errorf("round %d: %s was confirmed at %d, it is at %d (%v)", round, c.payload, c.offset, at, ok)
			}
		}
	}

	l.stopAndCheck(t)
	t.Logf("%d kills", *killRounds)
}
