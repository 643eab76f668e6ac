package status

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// maxAwaitedRetries limits how many rejected requests are remembered for matching with their retries. Beyond
// the limit, a successful retry goes unrecognised, so the alert stays active until it times out.
const maxAwaitedRetries = 10_000

// A Fingerprint is a hash of what a request has in common with its retry. Zero means that a retry cannot be recognised.
type Fingerprint uint64

var fingerprintSeed = maphash.MakeSeed()

// BodyFingerprint identifies a request by its topic and the digest of its body. It returns 0 if
// bodyDigest is 0, which means unknown.
func BodyFingerprint(topic string, bodyDigest uint64) Fingerprint {
	if bodyDigest == 0 {
		return 0
	}
	return requestIdentity{topic: topic, bodyDigest: bodyDigest}.fingerprint()
}

// requestIdentity holds the request properties that are hashed into a [Fingerprint]. Fields that should not
// affect the match are left empty.
type requestIdentity struct {
	topic, caller, idempotencyKey string
	recordKey                     string
	bodyDigest                    uint64
	remoteHost, userAgent, url    string
	contentLength                 int64
}

func (id requestIdentity) fingerprint() Fingerprint {
	return Fingerprint(maphash.Comparable(fingerprintSeed, id))
}

// A Refusal represents one rejected request. It is marked as resolved when a retry of the request succeeds.
type Refusal struct {
	At       time.Time
	resolved atomic.Bool
}

// Retries matches successful requests with their earlier rejected attempts, so that alerts clear once a sender
// recovers. The zero value is ready to use, and it is safe for concurrent use.
type Retries struct {
	count   atomic.Int64 // the number of tracked rejections; while it is 0, successful requests skip the lock
	mu      sync.Mutex
	awaited map[Fingerprint][]*Refusal // the rejected requests that await a retry, oldest first
}

// Await registers a rejected request, so that a later successful request with the fingerprint f marks it as
// resolved.
func (r *Retries) Await(f Fingerprint, refusal *Refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if f == 0 || refusal.resolved.Load() || r.count.Load() >= maxAwaitedRetries {
		return
	}

	if r.awaited == nil {
		r.awaited = map[Fingerprint][]*Refusal{}
	}
	r.awaited[f] = append(r.awaited[f], refusal)
	r.count.Add(1)
}

func (r *Retries) empty() bool { return r.count.Load() == 0 }

// Resolve marks every rejected request with one of these fingerprints as resolved. A request may be rejected
// many times before it succeeds.
func (r *Retries) Resolve(fingerprints ...Fingerprint) {
	if r.empty() {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	for _, f := range fingerprints {
		for _, refusal := range r.awaited[f] {
			refusal.resolved.Store(true)
		}
		r.setRejectedRequestsLocked(f, nil)
	}
}

// resolveLatestRejection marks the most recent rejected request with the fingerprint f as resolved, provided that
// it was rejected after the given time.
func (r *Retries) resolveLatestRejection(f Fingerprint, since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	refusals := r.awaited[f]
	if last := len(refusals) - 1; last >= 0 && refusals[last].At.After(since) {
		refusals[last].resolved.Store(true)
		r.setRejectedRequestsLocked(f, refusals[:last])
	}
}

// pruneRejectedRequests drops the rejected requests that are resolved or older than refusalAlertDuration.
func (r *Retries) pruneRejectedRequests(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for f, refusals := range r.awaited {
		r.setRejectedRequestsLocked(f, dropResolvedAndExpired(refusals, now, refusalAlertDuration))
	}
}

// setRejectedRequestsLocked replaces the rejected requests stored under f, and updates r.count. The caller must hold
// r.mu.
func (r *Retries) setRejectedRequestsLocked(f Fingerprint, refusals []*Refusal) {
	r.count.Add(int64(len(refusals) - len(r.awaited[f])))
	if len(refusals) == 0 {
		delete(r.awaited, f)
	} else {
		r.awaited[f] = refusals
	}
}

// isRecentAndUnresolved reports whether the request was rejected less than maxAge ago, and has not been retried
// successfully.
func (r *Refusal) isRecentAndUnresolved(now time.Time, maxAge time.Duration) bool {
	return !r.resolved.Load() && now.Sub(r.At) < maxAge
}

// dropResolvedAndExpired removes, in place, the rejected requests that were retried successfully or have
// reached maxAge.
func dropResolvedAndExpired(refusals []*Refusal, now time.Time, maxAge time.Duration) []*Refusal {
	return slices.DeleteFunc(refusals, func(r *Refusal) bool { return !r.isRecentAndUnresolved(now, maxAge) })
}
