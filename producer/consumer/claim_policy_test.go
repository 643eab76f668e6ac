package consumer

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"time"
)

// A policyStep is one line of testdata/claim_policy.json, which the Python and TypeScript clients run too. The worker
// is serial, may keep 64 partitions, and has a minClaimBytes of 500,000. Its server is a gateway if the case has the
// field Gateway. These calls are events:
//
//	wait      Ms milliseconds pass. No other step takes time.
//	handle    The handler takes Ms for each of Count pages.
//	pages     The same, but the pages also count as traffic. They come from so many Partitions in turn.
//	write     A commit succeeds after Ms.
//	claim     A claim brings Count partitions, numbered from First. The worker then holds Held leases.
//	response  The response to a claim has so many Bytes, and is Prompt or not.
//	contents  A claim brings so many Partitions, with Count records and so many Bytes in all.
//
// The calls claimSize, claimLimits, keepsIdle and maxBytes compare a decision with Want. The first two plan a claim for
// FreeCalls. claimSize gives its partitions, and claimLimits its partitions and records, of at most MaxRecords.
type policyStep struct {
	Call                                                             string
	Ms, Count, Partitions, First, Held, Bytes, FreeCalls, MaxRecords int
	Prompt                                                           bool
	Want                                                             json.RawMessage
}

// policyHistory feeds a claimPolicy with events on a clock of its own.
type policyHistory struct {
	*claimPolicy
	now time.Time
}

func newPolicyHistory(serial bool) *policyHistory {
	h := &policyHistory{claimPolicy: newClaimPolicy(serial, 500_000), now: time.Unix(0, 0)}
	return h
}

// apply returns the decision that a step asks for, or nil for an event.
func (h *policyHistory) apply(s policyStep) any {
	took := time.Duration(s.Ms) * time.Millisecond
	switch s.Call {
	case "wait":
		h.now = h.now.Add(took)
	case "handle":
		for range s.Count {
			h.recordHandlerTime(took)
		}
	case "pages":
		for n := range s.Count {
			h.recordHandlerTime(took)
			h.recordPage(h.now, n%s.Partitions)
		}
	case "write":
		h.recordWrite(h.now, took)
	case "claim":
		partitions := make([]int, s.Count)
		for i := range partitions {
			partitions[i] = s.First + i
		}
		h.recordClaim(h.now, partitions, s.Held)
	case "response":
		h.recordResponse(s.Bytes, s.Prompt)
	case "contents":
		h.recordContents(s.Partitions, s.Count, s.Bytes)
	case "claimSize":
		partitions, _ := h.planClaim(h.now, s.FreeCalls, maxPageRecords)
		return partitions
	case "claimLimits":
		partitions, records := h.planClaim(h.now, s.FreeCalls, s.MaxRecords)
		return fmt.Sprintf("[%d, %d]", partitions, records)
	case "keepsIdle":
		return !h.releasesIdlePartitions(h.now)
	case "maxBytes":
		return h.planBytes(h.now)
	default:
		panic("unknown call " + s.Call)
	}
	return nil
}

// A concurrent worker must fill its free handler calls with few claims, and still share a burst with other workers. The
// Python and TypeScript clients run the same cases.
func TestClaimPolicy(t *testing.T) {
	data, err := os.ReadFile("testdata/claim_policy.json")
	if err != nil {
		t.Fatal(err)
	}

	var cases []struct {
		Name    string
		Gateway bool
		Steps   []policyStep
	}
	if err := json.Unmarshal(data, &cases); err != nil || len(cases) == 0 {
		t.Fatalf("got %d cases and %v, want at least one case", len(cases), err)
	}

	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			h := newPolicyHistory(true)
			h.isSerialOnGateway = c.Gateway
			for i, step := range c.Steps {
				if got := h.apply(step); got != nil && fmt.Sprint(got) != string(step.Want) {
					t.Errorf("step %d: %s = %v, want %s", i+1, step.Call, got, step.Want)
				}
			}
		})
	}
}

// The other clients always share commits.
func TestClaimPolicySharesCommits(t *testing.T) {
	type steps = []policyStep
	fast, slow := policyStep{Call: "handle", Count: 1, Ms: 1}, policyStep{Call: "handle", Count: 1, Ms: 5}
	claim := func(partitions int) policyStep { return policyStep{Call: "claim", Count: partitions} }
	wait := policyStep{Call: "wait", Ms: 250}
	heavyTraffic := steps{{Call: "write", Ms: 1}, {Call: "pages", Count: 100, Partitions: 3}}

	for name, c := range map[string]struct {
		steps            steps
		concurrent, want bool
	}{
		"a small claim":                 {steps: steps{fast, claim(15)}},
		"a wide claim":                  {steps: steps{fast, claim(16)}, want: true},
		"after a wide claim":            {steps: steps{fast, claim(16), wait}},
		"many partitions":               {steps: steps{fast, claim(65), wait}, want: true},
		"a slow handler":                {steps: steps{slow, claim(65)}},
		"heavy traffic":                 {steps: heavyTraffic, want: true},
		"heavy traffic and concurrency": {steps: heavyTraffic, concurrent: true},
	} {
		h := newPolicyHistory(!c.concurrent)
		for _, step := range c.steps {
			h.apply(step)
		}

		if got := h.sharesCommits(h.now); got != c.want {
			t.Errorf("%s: sharesCommits = %v, want %v", name, got, c.want)
		}
	}
}
