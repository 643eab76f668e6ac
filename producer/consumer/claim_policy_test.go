package consumer

import (
	"testing"
	"time"
)

// policyHistory feeds a claimPolicy with events on a clock of its own.
type policyHistory struct {
	*claimPolicy
	now       time.Time
	freeCalls int
}

type policyEvent func(*policyHistory)

func handled(pages int, each time.Duration) policyEvent {
	return func(h *policyHistory) {
		for range pages {
			h.recordHandlerTime(each)
		}
	}
}

func wrote(took time.Duration) policyEvent {
	return func(h *policyHistory) { h.recordWrite(h.now, took) }
}

func waited(d time.Duration) policyEvent {
	return func(h *policyHistory) { h.now = h.now.Add(d) }
}

// claimed claims the partitions from first to last, one at a time.
func claimed(first, last int) policyEvent {
	return func(h *policyHistory) {
		for partition := first; partition <= last; partition++ {
			h.recordClaim(h.now, []int{partition}, 1)
		}
	}
}

func received(pages, partitions int, apart time.Duration) policyEvent {
	return func(h *policyHistory) {
		for n := range pages {
			h.now = h.now.Add(apart)
			h.recordPage(h.now, n%partitions)
		}
	}
}

func concurrent(freeCalls int) policyEvent {
	return func(h *policyHistory) { h.serial, h.freeCalls = false, freeCalls }
}

func TestClaimPolicy(t *testing.T) {
	type events = []policyEvent
	const ms = time.Millisecond
	fast, slow, disk := handled(timedPages, ms), handled(timedPages, 5*ms), wrote(ms)
	heavyTraffic := received(100, 3, ms)
	planned := func(h *policyHistory) { h.planClaim(h.now, 1) }
	holds65 := func(h *policyHistory) { h.recordClaim(h.now, []int{0}, 65) }
	wideClaim := func(h *policyHistory) { h.recordClaim(h.now, make([]int, 16), 16) }
	oldServer := func(h *policyHistory) { h.canReleaseByGeneration = false }

	for _, c := range []struct {
		name                        string
		events                      events
		partitions                  int
		releasesIdle, sharesCommits bool
	}{
		{"the first claim", nil, 1, false, false},
		{"a fast handler", events{fast, disk}, 20, false, false},
		{"an instant handler", events{handled(1, 0), disk}, 256, false, false},
		{"one pause in a fast handler", events{fast, disk, handled(1, 100*ms)}, 20, false, false},
		{"a handler that turns slow", events{fast, disk, handled(2, 100*ms)}, 1, false, false},
		{"a slow handler in 64 partitions", events{slow, disk, claimed(0, 63)}, 1, false, false},
		{"a slow handler in a larger topic", events{slow, disk, claimed(64, 64)}, 4, false, false},
		{"the claim after a long call", events{fast, disk, handled(1, 250*ms)}, 1, false, false},
		{"the second claim after a long call", events{fast, disk, handled(1, 250*ms), planned}, 20, false, false},
		{"a wide claim", events{fast, disk, wideClaim}, 20, false, true},
		{"after a wide claim", events{fast, disk, wideClaim, waited(250 * ms)}, 20, false, false},
		{"three free calls", events{concurrent(3), fast, disk}, 60, false, false},
		{"no free call", events{concurrent(0), fast, disk}, 1, false, false},

		{"slow writes", events{fast, wrote(80 * ms)}, 80, false, false},
		{"very slow writes", events{fast, wrote(time.Second)}, 125, false, false},
		{"no write yet", events{fast, heavyTraffic}, 125, false, false},
		{"the fastest write", events{fast, wrote(90 * ms), wrote(30 * ms), wrote(70 * ms)}, 30, false, false},
		{"an old write", events{fast, disk, waited(59 * time.Second), wrote(70 * ms), waited(time.Second)}, 70, false, false},

		{"65 claimed", events{fast, disk, claimed(0, 64)}, 20, true, true},
		{"65 claimed for a slow handler", events{slow, disk, claimed(0, 64)}, 4, true, false},
		{"65 claimed slowly", events{fast, disk, claimed(0, 40), waited(5 * time.Second), claimed(41, 64)}, 20, false, false},
		{"65 claimed long ago", events{fast, disk, claimed(0, 64), waited(5 * time.Second)}, 20, false, false},
		{"65 held", events{fast, disk, holds65}, 20, true, true},

		{"heavy traffic", events{fast, disk, heavyTraffic, waited(4 * time.Second)}, 20, true, true},
		{"heavy traffic long ago", events{fast, disk, heavyTraffic, waited(5 * time.Second)}, 20, false, false},
		{"heavy traffic in two partitions", events{fast, disk, received(500, 2, ms)}, 20, false, false},
		{"heavy traffic and a slow handler", events{slow, disk, heavyTraffic}, 1, false, false},
		{"heavy traffic and slow writes", events{fast, wrote(20 * ms), heavyTraffic}, 20, false, false},
		{"heavy traffic and concurrency", events{concurrent(1), fast, disk, heavyTraffic}, 20, false, false},
		{"light traffic", events{fast, disk, received(500, 8, 11*ms)}, 20, false, false},

		{"an old server", events{fast, disk, claimed(0, 255), heavyTraffic, oldServer}, 1, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := &policyHistory{claimPolicy: newClaimPolicy(true), now: time.Unix(0, 0), freeCalls: 1}
			h.canReleaseByGeneration = true
			for _, event := range c.events {
				event(h)
			}

			if got := h.planClaim(h.now, h.freeCalls); got != c.partitions {
				t.Errorf("planClaim = %d, want %d", got, c.partitions)
			}
			if got := h.releasesIdlePartitions(h.now); got != c.releasesIdle {
				t.Errorf("releasesIdlePartitions = %v, want %v", got, c.releasesIdle)
			}
			if got := h.sharesCommits(h.now); got != c.sharesCommits {
				t.Errorf("sharesCommits = %v, want %v", got, c.sharesCommits)
			}
		})
	}
}
