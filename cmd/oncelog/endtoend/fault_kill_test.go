package endtoend

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

var killRounds = flag.Int("kill.rounds", testrun.Size(10, 25), "rounds of TestKills")

// TestKills appends from many producers while the server is killed repeatedly. No confirmed record may be lost or
// stored twice, and neither the offsets nor a producer's sequence may have a gap.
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
				t.Errorf("round %d: %s is at offset %d (found: %t), want %d", round, c.payload, at, ok, c.offset)
			}
		}
	}

	l.stopAndCheck(t)
	t.Logf("%d kills", *killRounds)
}
