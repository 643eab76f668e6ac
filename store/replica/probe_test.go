package replica

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

func TestProbeIsLogged(t *testing.T) {
	t.Parallel()
	for latency, wantWarning := range map[time.Duration]bool{0: false, time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			b := bucket.NewMemory().Via(func(_ context.Context, _ bucket.Request, do func() error) error {
				time.Sleep(latency)
				return do()
			})
			var log strings.Builder
			_, err := newBucketClient(b, slog.New(slog.NewTextHandler(&log, nil))).probeConditionalWrites(t.Context())
			check(t, err)
			time.Sleep(slowProbeWarningDelay) // A probe that has finished must not warn later.
			synctest.Wait()
			got := log.String()
			if !strings.Contains(got, `INFO msg="testing the bucket`) || strings.Contains(got, `WARN msg="still testing`) != wantWarning {
				t.Errorf("with a latency of %s, the log is: %s", latency, got)
			}
		})
	}
}
