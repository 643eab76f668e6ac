package storetest

import (
	"strings"
	"time"

	"github.com/oncelog/oncelog/store"
)

func testRetentionOfZeroIsRefused(e *testEnv) {
	p := e.createTopic()
	for _, setToZero := range []func(*store.Config){
		func(c *store.Config) { c.RetentionMs = 0 },
		func(c *store.Config) { c.RetentionBytes = 0 },
	} {
		var refused store.Config
		_, err := e.UpdateTopic(e.ctx, p.Topic, func(t store.Topic) (store.Topic, error) {
			setToZero(&t.Config)
			refused = t.Config
			return t, nil
		})
		e.expectErrorCode("update", err, store.CodeInvalidArgument)

		_, err = e.CreateTopic(e.ctx, p.Topic+"-new", 1, refused)
		e.expectErrorCode("create", err, store.CodeInvalidArgument)
	}
}

// testSizeLimitWithDefaultSegments checks that a partition keeps between its limit and twice as much.
func testSizeLimitWithDefaultSegments(e *testEnv) {
	const limit, recordBytes = 10_000, 1000
	p := e.createTopic(func(c *store.Config) { c.RetentionBytes = limit })

	for offset := range int64(50) {
		e.expectStored(plainAppend(p, strings.Repeat("x", recordBytes)), offset)
		e.applyRetention()

		if kept := e.partitionInfo(p).Bytes; kept < min(limit, offset*recordBytes) || kept > 2*limit {
			e.t.Fatalf("after offset %d, %d bytes are kept with a limit of %d", offset, kept, limit)
		}
	}
}

// testAgeLimitWithDefaultSegments checks that a record is kept between the limit and twice as long, although appends
// continue.
func testAgeLimitWithDefaultSegments(e *testEnv) {
	const limitSeconds = 10
	p := e.createTopic(func(c *store.Config) { c.RetentionMs = limitSeconds * msPerSecond })

	for second := range int64(50) {
		e.expectStored(plainAppend(p, "x"), second)
		e.applyRetention()

		oldestAge := second - e.partitionInfo(p).Bounds.Earliest
		if oldestAge < min(limitSeconds, second) || oldestAge > 2*limitSeconds {
			e.t.Fatalf("after %d s, the oldest record is %d s old with a limit of %d s", second, oldestAge, limitSeconds)
		}
		e.clock.Add(time.Second)
	}
}
