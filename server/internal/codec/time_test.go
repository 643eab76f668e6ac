package codec

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestFormatTimeFollowsTheLayout(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	times := []time.Time{{}, time.Unix(0, 0), time.Unix(-1, 999_999_999), time.Unix(1<<40, 1e6)}
	for range 1000 {
		times = append(times, time.Unix(random.Int64N(1<<38), random.Int64N(1e9)).In(time.FixedZone("", 3600)))
	}
	for _, at := range times {
		if got, want := FormatTime(at), at.UTC().Format(timeLayout); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
