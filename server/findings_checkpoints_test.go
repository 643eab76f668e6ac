package server_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

// waitingEngine reports that each period begins with a wait for a checkpoint, until the load ends.
type waitingEngine struct {
	*memory.Store
	began              time.Time
	wait, period, load time.Duration
}

func (e waitingEngine) Stats() store.Stats {
	elapsed := min(time.Since(e.began), e.load)
	stats := e.Store.Stats()
	stats.CheckpointWait = elapsed/e.period*e.wait + min(elapsed%e.period, e.wait)
	stats.Commits = (elapsed - stats.CheckpointWait).Milliseconds()
	return stats
}

func TestOnlyLongWaitsForCheckpointsFailTheHealthCheck(t *testing.T) {
	t.Parallel()
	const second = time.Second
	for name, c := range map[string]struct {
		wait, period, load time.Duration
		metric             string
		fails              bool
	}{
		"bulk import":           {290 * time.Millisecond, 300 * time.Millisecond, 120 * second, "116", false},
		"import on a slow disk": {2990 * time.Millisecond, 3 * second, 300 * second, "299", false},
		"rare long waits":       {40 * second, 120 * second, 280 * second, "120", false},
		"repeated long waits":   {20 * second, 22 * second, 88 * second, "80", true},
		"one endless wait":      {time.Hour, time.Hour, 65 * second, "65", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, err := server.New(server.Options{})
			if err != nil {
				t.Fatal(err)
			}
			s.Serve(waitingEngine{memory.Open(memory.Options{}), time.Now(), c.wait, c.period, c.load})
			defer s.Drain()

			expectAfter := func(pause time.Duration, fails bool) {
				t.Helper()
				time.Sleep(pause)
				got := serveJSON(s, http.MethodGet, "/findings?check=true", "")
				named := strings.Contains(got.Body.String(), "checkpoints-slow")
				if (got.Code != http.StatusOK) != fails || named != fails {
					t.Errorf("%s, after another %v: got %d %s, want failing with checkpoints-slow: %t",
						name, pause, got.Code, got.Body, fails)
				}
			}
			expectAfter(50*second, false)
			expectAfter(c.load-50*second, c.fails)
			expectAfter(62*second, false)

			want := "oncelog_checkpoint_wait_seconds_total " + c.metric + "\n"
			if !strings.Contains(serveJSON(s, http.MethodGet, "/metrics", "").Body.String(), want) {
				t.Errorf("%s: the metrics lack %q", name, want)
			}
		})
	}
}
