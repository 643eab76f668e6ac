package main

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestProduceKeepsPaceWithItsLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond = 50_000
		d := &recordSender{
			ctx: t.Context(), minWindowBytes: 20 * perSecond, maxQueueTime: 30 * time.Second, startedAt: time.Now(),
			sentBytes: 60 * perSecond,
		}
		go func() {
			for range 11 {
				time.Sleep(time.Second)
				d.storedBytes.Add(perSecond)
			}
		}()

		d.throttleToAckRate()
		if waited := time.Since(d.startedAt); waited < 10*time.Second || waited > 12*time.Second {
			t.Errorf("with 60 s of records under way, of which 50 s are allowed, it waited %v", waited)
		}
		time.Sleep(time.Minute) // until the line has ended
	})
}
