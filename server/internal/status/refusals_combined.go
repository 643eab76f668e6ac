package status

import (
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
)

// A refusal of POST /appends is routine for our clients. They send the failed batches again one by one, which often
// succeeds, for example because only such a request creates a topic. So the refusals count only once a sender is stuck:
// it keeps sending the same body, or keeps being refused without trying a batch alone.

const (
	// combinedRefusalGrace is how long a series of refusals must have lasted before they count.
	combinedRefusalGrace = 10 * time.Second
	// maxRefusalSeries bounds the memory. A series that begins beyond the limit is tracked once others have expired.
	maxRefusalSeries = 10_000
	// maxProbeBytes is enough for an empty list of batches, and too little for one batch.
	maxProbeBytes = 32
)

func isCombinedAppend(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Path == "/appends"
}

// isAppendsProbe reports whether a request only tests that POST /appends is reachable. It looks at the body's size,
// because a proxy may have removed the probe's header.
func isAppendsProbe(r *http.Request) bool {
	return isCombinedAppend(r) && r.ContentLength >= 0 && r.ContentLength <= maxProbeBytes
}

// recordCombinedRefusal reports a refusal of POST /appends like that of any other append, if its sender is stuck.
func (m *Monitor) recordCombinedRefusal(r *http.Request, caller *access.Caller, p *openapi.Problem, bodyDigest uint64) {
	now := m.config.Now()
	request := computeRequestFingerprints(r, "", caller, bodyDigest).callerAndBody

	// After a retryable error, a healthy client may pause for a long time before it tries a batch alone. The same
	// goes for a gateway's "unsupported", which means that Kafka is slow: the single batches may take long, or go to
	// another gateway.
	isTemporary := p.Retryable || p.Code == string(store.CodeUnsupported)
	isSenderStuck := !isTemporary && m.combined.extendSeries(senderFingerprint(r, caller), now)
	isRequestStuck := m.combined.extendSeries(request, now)
	if !isSenderStuck && !isRequestStuck {
		return
	}

	refusal := &Refusal{At: now}
	m.recordRejectedAppend("", p, refusal, false)
	m.incidents.Retries.Await(request, refusal)
}

// senderFingerprint leaves out the address, because one client's requests can arrive through several proxies.
func senderFingerprint(r *http.Request, caller *access.Caller) Fingerprint {
	return requestIdentity{caller: caller.Name, userAgent: r.UserAgent()}.fingerprint()
}

// combinedRefusals tracks for how long each sender and each request has been refused. The zero value is ready to use.
type combinedRefusals struct {
	count  atomic.Int64 // len(series); while it is 0, other requests skip the lock
	mu     sync.Mutex
	series map[Fingerprint]refusalSeries
}

type refusalSeries struct{ first, last time.Time }

// extendSeries takes note of a refusal, and reports whether its series has outlasted combinedRefusalGrace.
func (c *combinedRefusals) extendSeries(f Fingerprint, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	s, isKnown := c.series[f]
	if f == 0 || !isKnown && len(c.series) >= maxRefusalSeries {
		return false
	}
	if !isKnown {
		s.first = now
	}
	s.last = now

	if c.series == nil {
		c.series = map[Fingerprint]refusalSeries{}
	}
	c.series[f] = s
	c.count.Store(int64(len(c.series)))
	return now.Sub(s.first) >= combinedRefusalGrace
}

// endSeriesOfSender forgets a sender's refusals if r is an append. r must have succeeded, or have used a route whose
// refusals count at once.
func (c *combinedRefusals) endSeriesOfSender(r *http.Request, caller *access.Caller) {
	if c.count.Load() == 0 || caller == nil || r.Method != http.MethodPost {
		return
	}
	if _, appends := parseAppendPath(r.URL.Path); !appends || isAppendsProbe(r) {
		return
	}
	sender := senderFingerprint(r, caller)

	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.series, sender)
	c.count.Store(int64(len(c.series)))
}

// prune drops the series that have had no refusal for a while.
func (c *combinedRefusals) prune(now time.Time) {
	const maxPause = 15 * time.Minute

	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.series, func(_ Fingerprint, s refusalSeries) bool { return now.Sub(s.last) > maxPause })
	c.count.Store(int64(len(c.series)))
}
