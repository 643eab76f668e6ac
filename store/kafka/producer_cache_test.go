package kafka

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store"
)

func TestHowLongABatchNeedsNoLookup(t *testing.T) {
	const leaderEpoch, retry, next, ahead = 7, 4, 5, 6
	long, short := producerExpiry{duration: 24 * time.Hour}, producerExpiry{duration: 10 * time.Second}
	unreadable := new(expiryTracker).current()

	for name, c := range map[string]struct {
		expiry      producerExpiry
		baseSeq     int64
		mayBeBehind bool
		want        time.Duration
	}{
		"next":                             {long, next, false, 10 * time.Minute},
		"retry":                            {long, retry, false, 10 * time.Minute},
		"ahead":                            {long, ahead, false, 10 * time.Minute},
		"short, next":                      {short, next, false, 5 * time.Second},
		"short, retry":                     {short, retry, false, 5 * time.Second},
		"short, ahead":                     {short, ahead, false, 0},
		"unreadable, next":                 {unreadable, next, false, 10 * time.Minute},
		"unreadable, retry":                {unreadable, retry, false, time.Second},
		"unreadable, ahead":                {unreadable, ahead, false, time.Second},
		"unreadable, after a lost request": {unreadable, next, true, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			cached := newCachedProducerState(leaderEpoch, start, next)
			cached.mayBeBehind = c.mayBeBehind
			if cached.allowsSending(c.baseSeq, leaderEpoch+1, c.expiry) {
				t.Errorf("%s: the batch may go to a new leader, want a lookup first", name)
			}

			for cached.allowsSending(c.baseSeq, leaderEpoch, c.expiry) && time.Since(start) < time.Hour {
				time.Sleep(time.Second)
				cached.applyAck(leaderEpoch, &store.Ack{NextSeq: retry, AppendedAt: start, Duplicate: true})
			}
			if got := time.Since(start); got != c.want {
				t.Errorf("%s: the batch needs no lookup for %v, want %v", name, got, c.want)
			}
		})
	}
}

// Another gateway may have stored the original long ago.
func TestDuplicateCountsFromItsOriginal(t *testing.T) {
	var cached cachedProducerState
	cached.applyAck(0, &store.Ack{NextSeq: 1, AppendedAt: time.Now().Add(-time.Hour).UTC(), Duplicate: true})

	if cached.allowsSending(2, 0, producerExpiry{duration: time.Hour}) {
		t.Error("a batch may be sent when the original's producer expires, want a lookup first")
	}
}
