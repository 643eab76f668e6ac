package push

import "strings"

// Activity is what a worker is doing in a partition.
type Activity struct {
	UnderWay int // requests
	Failing  int // records
	// Lowest describes the failing record with the lowest offset, if there is one.
	Lowest Failure
	// MostFailures is the highest number of failures of any of the records.
	MostFailures int
	// Braked says that the worker has slowed down, because the last attempts have all failed.
	Braked bool
}

// failureContext is what the advice about a failure depends on. The zero value is that of a serial push without dead letters.
type failureContext struct {
	name              Name
	concurrent        bool
	windowFull        bool // the window
	breakerOpen       bool
	earlierUnfinished bool // an earlier record is open, which a seek would skip too
	deadLetterAfter   int  // the counted failures that make a dead letter; 0: there is no dead-letter topic
}

// Activity returns the partitions in which the worker has requests under way or failing records.
func (w *Worker) Activity() map[int]Activity {
	w.mu.Lock()
	defer w.mu.Unlock()
	fc := failureContext{name: w.opts.Name, concurrent: !w.config.inOrder}
	if t := w.config.target; t != nil && t.DeadLetterTopic != "" {
		fc.deadLetterAfter = t.MaxAttempts
	}
	all := map[int]Activity{}
	for partition, failed := range w.failures {
		a := Activity{Failing: len(failed.byOffset), Lowest: w.toPublicFailure(partition, failed.byOffset[0])}
		a.Lowest.context, a.MostFailures = fc, a.Lowest.Times
		if failed.mostFailed != nil {
			a.MostFailures = max(a.MostFailures, int(failed.mostFailed.times))
		}
		if pp := w.pushers[partition]; pp != nil && !pp.inOrder {
			fc := &a.Lowest.context
			a.Braked = pp.isBreakerOpen()
			fc.windowFull, fc.breakerOpen, fc.earlierUnfinished = pp.isBlockedByFullWindow(), a.Braked, pp.window.Position() < a.Lowest.Offset
		}
		all[partition] = a
	}
	for _, pp := range w.members {
		if pp.inFlight > 0 {
			a := all[pp.Partition]
			a.UnderWay += pp.inFlight
			all[pp.Partition] = a
		}
	}
	return all
}

// Failures returns the failing record with the lowest offset in each partition that has one.
func (w *Worker) Failures() map[int]Failure {
	lowest := map[int]Failure{}
	for partition, a := range w.Activity() {
		if a.Failing > 0 {
			lowest[partition] = a.Lowest
		}
	}
	return lowest
}

// WillGiveUp reports whether the record becomes a dead letter if it goes on failing like this while the target accepts
// other records. It is known only for [Activity.Lowest].
func (f *Failure) WillGiveUp() bool {
	return f.context.deadLetterAfter > 0 && !f.LetterRefused() && (f.Last.Counts() || f.context.concurrent && f.Last.mayBeRecordSpecific())
}

// BehindOpen reports whether an earlier record is open, which a seek past this one would skip too. It is known only for
// [Activity.Lowest].
func (f *Failure) BehindOpen() bool { return f.context.earlierUnfinished }

// LetterRefused reports whether the record should have become a dead letter, which could not be stored.
func (f *Failure) LetterRefused() bool { return strings.HasPrefix(f.Last.Error, deadLetterErrorPrefix) }
