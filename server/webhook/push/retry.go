package push

import (
	"maps"
	"math/rand/v2"
	"time"
)

const firstDelay = time.Second

// Failure describes the failed attempts at the next record of a partition.
type Failure struct {
	Offset  int64
	Times   int
	Since   time.Time
	RetryAt time.Time
	Last    Attempt

	counted int // those that may be the record's fault
}

// Advice says what to do about the failure. It mentions a dead-letter topic only if the last attempt has counted,
// because other failures, such as a 503, never make a dead letter.
func (f *Failure) Advice() string {
	const waiting = "The push keeps trying, and the later records of the partition wait. "
	if !f.Last.counts() {
		return waiting + "A failure of this kind is not the record's fault, so the push never gives the record up. " +
			"Get the target working again; oncelog push resume then retries at once."
	}
	return waiting + "Mend the target. If the record is at fault, skip it with oncelog consumers seek, " +
		"or give the push a dead-letter topic if it has none."
}

// Failures returns the partitions whose next record has failed.
func (w *Worker) Failures() map[int]Failure {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.failures)
}

// failure returns what is known of a record's failures.
func (w *Worker) failure(partition int, offset int64) Failure {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f, ok := w.failures[partition]; ok && f.Offset == offset {
		return f
	}
	return Failure{Offset: offset}
}

// forgetUnlessAt forgets the failures in a partition unless they are those of the record at the offset.
func (w *Worker) forgetUnlessAt(partition int, offset int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failures[partition].Offset != offset {
		delete(w.failures, partition)
	}
}

// add counts a failed attempt.
func (f *Failure) add(a *Attempt) {
	if f.Times++; f.Times == 1 {
		f.Since = a.At
	}
	if a.counts() {
		f.counted++
	}
}

// schedule sets the time of the retry after an attempt under plan p.
func (w *Worker) schedule(p *plan, f Failure, a *Attempt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f.RetryAt = time.Now(); p == w.plan { // a new plan ends this wait, too
		f.RetryAt = f.RetryAt.Add(max(delay(f.Times, p.target.MaxDelay), a.retryAfter))
	}
	a.RetryAt = f.RetryAt
	f.Last = *a
	f.Last.Answer = "" // it may quote the record, which can be erased while the retry waits
	w.failures[a.Partition] = f
}

// delay returns the wait after a number of failures in a row. The jitter keeps partitions from retrying in step.
func delay(failures int, longest time.Duration) time.Duration {
	d := min(firstDelay<<min(failures-1, 20), longest)
	return time.Duration(float64(d) * (0.8 + 0.4*rand.Float64()))
}
