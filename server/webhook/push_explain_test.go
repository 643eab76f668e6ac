package webhook

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
)

func TestThroughputLeavesOutTheQuietTimeBeforeABurst(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_800_000_000, 0)
	var attempts []openapi.PushAttempt
	add := func(ago time.Duration, status int) {
		attempts = append(attempts, openapi.PushAttempt{At: codec.FormatTime(now.Add(-ago)), Status: &status, DurationMs: 50})
	}

	for n := range 40 { // ten a second
		add(time.Duration(n)*100*time.Millisecond, 200)
	}
	if p := measureThroughput(attempts, now); p.rateKnown || p.meanLatency != 50*time.Millisecond {
		t.Errorf("without a refusal, got %+v, want an unknown rate and a mean latency of 50ms", p)
	}

	add(4*time.Second, 429)
	add(15*time.Second, 200)
	add(time.Hour, 429)
	if p := measureThroughput(attempts, now); !p.rateKnown || p.acceptedPerSecond != 10 {
		t.Errorf("got %+v, want a known rate of 10 a second", p)
	}
}
