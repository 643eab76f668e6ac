package main

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestProduceKeepsPaceWithItsLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond = 50_000
		d := &delivery{ctx: t.Context(), leastAhead: 20 * perSecond, timeAhead: 30 * time.Second, began: time.Now(), sentBytes: 60 * perSecond}
		go func() {
			for range 11 {
				time.Sleep(time.Second)
				d.bytes.Add(perSecond)
			}
		}()
		d.keepPace()
		if waited := time.Since(d.began); waited < 10*time.Second || waited > 12*time.Second {
			t.Errorf("with 60 s of records under way, of which 50 s are allowed, it waited %v", waited)
		}
		time.Sleep(time.Minute) // until the line has ended
	})
}
