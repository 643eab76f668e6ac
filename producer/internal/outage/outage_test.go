package outage

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/producer/internal/logtest"
)

var errRefused = errors.New("connection refused")

// stalledLoop returns a new loop that has been failing for the grace period.
func stalledLoop(t *testing.T, m *Monitor) *Loop {
	ctx, l := m.Watch(t.Context())
	l.Failed(ctx, time.Now(), errRefused)
	time.Sleep(gracePeriod)
	l.Failed(ctx, time.Now(), errRefused)
	return l
}

func TestOutageLastsWhileAnyLoopIsStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, m := logtest.Capture(t), &Monitor{}
		a, b := stalledLoop(t, m), stalledLoop(t, m)
		a.Succeeded(t.Context())
		log.Want("refused")
		b.Succeeded(t.Context())
		log.Want("outage=6s")
	})
}

func TestOutageOutlivesTheLoopThatNoticedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, m := logtest.Capture(t), &Monitor{}
		stalledLoop(t, m).End(t.Context())
		stalledLoop(t, m).Succeeded(t.Context())
		log.Want("refused", "succeed again")
	})
}

func TestLateTimeoutIsNoSecondOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, m := logtest.Capture(t), &Monitor{}
		ctx, hanging := m.Watch(t.Context())
		began := time.Now()
		hanging.Failed(ctx, began, errRefused)
		stalledLoop(t, m).Succeeded(ctx)
		time.Sleep(time.Minute)
		hanging.Failed(ctx, began, errRefused)
		hanging.Succeeded(ctx)
		log.Want("refused", "succeed again")
	})
}
