package request

import (
	"slices"
	"strings"
	"testing"
)

func TestNewBodiesEvictFromTheTopicThatHoldsMost(t *testing.T) {
	t.Parallel()
	a := webhookMemoryBudget{size: 100, bodies: map[*unverifiedWebhookBody]bool{}}
	var cut []string
	named := map[string]*unverifiedWebhookBody{}
	for _, step := range []struct {
		body string // its first letter is the topic
		size int64
		fits bool
		cut  string // so far
	}{
		{"g", 90, true, ""}, // the largest does not count
		{"a1", 30, true, ""},
		{"a2", 30, true, ""},
		{"b1", 40, true, ""},
		{"a3", 10, false, ""},
		{"c1", 10, true, "a1"},
		{"a1", 31, false, "a1"},
		{"c1", 35, true, "a1 b1"},
		{"d1", 500, true, "a1 b1 g"},
	} {
		if named[step.body] == nil {
			named[step.body] = a.startTrackingBody(step.body[:1], func() { cut = append(cut, step.body) })
		}
		if fits := a.reserveOrEvict(named[step.body], step.size); fits != step.fits || strings.Join(cut, " ") != step.cut {
			t.Fatalf("got fits: %t and the evictions %v, want %+v", fits, cut, step)
		}
	}

	for name, b := range named {
		if a.stopTrackingBody(b) != slices.Contains(cut, name) {
			t.Errorf("%s: stopTrackingBody disagrees with the evictions %v", name, cut)
		}
	}
	if a.held != 0 || len(a.bodies) != 0 {
		t.Errorf("%d bytes and %d bodies are left, want none", a.held, len(a.bodies))
	}
}
