package bolt_test

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// A nightly import outlives its keys many times over. The old entries of the renewed keys must not pile up on disk,
// and must not replace the new ones in a merge.
func TestNightlyImportKeepsItsKeys(t *testing.T) {
	t.Parallel()
	const slices, day = 9, 24 * time.Hour
	clock := storetest.NewClock()
	r := newRig(t, smallSlices(bolt.Options{Now: clock.Now}))
	p := r.createTopic("t", nil)
	r.flushSlices(p, 0, slices)
	firstSize, _ := r.KeyBytes()

	for night := range 60 {
		clock.Add(day)
		r.maintainKeys()
		for n := range slices {
			r.expectKeysKnown(p, n*perSlice, (n+1)*perSlice)
			r.succeed(r.Checkpoint())
		}

		if size, _ := r.KeyBytes(); size > 4*firstSize {
			t.Fatalf("after night %d, the keys take %d bytes, up from %d", night, size, firstSize)
		}
	}

	clock.Add(8 * day)
	r.maintainKeys()
	if got := r.Slices(); got.Count > 0 {
		t.Errorf("eight days after the last import, %d slices are left", got.Count)
	}
}

func TestRenewalOfACheckpointedKeySurvivesACrash(t *testing.T) {
	t.Parallel()
	clock := storetest.NewClock()
	r := newRig(t, bolt.Options{Now: clock.Now})
	p := r.createTopic("t", func(c *store.Config) { c.IdempotencyMs = time.Minute.Milliseconds() })
	r.appendKeyed(p, "k")

	for range 3 {
		r.restart(r.close)
		clock.Add(40 * time.Second)
		if !r.appendKeyed(p, "k") {
			t.Fatal("the retry was stored")
		}
		r.restart(r.crash)
	}
}
