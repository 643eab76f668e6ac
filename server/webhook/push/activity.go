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

// situation is what the advice about a failure depends on. The zero value is that of a serial push without dead letters.
type situation struct {
	name       Name
	concurrent bool
	full       bool // the window
	braked     bool
	behindOpen bool // an earlier record is open, which a seek would skip too
	giveUpAt   int  // the counted failures that make a dead letter; 0: there is no dead-letter topic
}

// Activity returns the partitions in which the worker has requests under way or failing records.
func (w *Worker) Activity() map[int]Activity {
	w.mu.Lock()
	defer w.mu.Unlock()
	around := situation{name: w.o.Name, concurrent: !w.plan.inOrder}
	if t := w.plan.target; t != nil && t.DeadLetterTopic != "" {
		around.giveUpAt = t.MaxAttempts
	}
	all := map[int]Activity{}
	for partition, failed := range w.failures {
		a := Activity{Failing: len(failed.byOffset), Lowest: w.expand(partition, failed.byOffset[0])}
		a.Lowest.around, a.MostFailures = around, a.Lowest.Times
		if failed.worst != nil {
			a.MostFailures = max(a.MostFailures, int(failed.worst.times))
		}
		if l := w.lanes[partition]; l != nil && !l.inOrder {
			around := &a.Lowest.around
			a.Braked = l.isBraked()
			around.full, around.braked, around.behindOpen = l.isFull(), a.Braked, l.window.Position() < a.Lowest.Offset
		}
		all[partition] = a
	}
	for _, l := range w.members {
		if l.underWay > 0 {
			a := all[l.Partition]
			a.UnderWay += l.underWay
			all[l.Partition] = a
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
	return f.around.giveUpAt > 0 && !f.LetterRefused() && (f.Last.Counts() || f.around.concurrent && f.Last.mayBeSingledOut())
}

// BehindOpen reports whether an earlier record is open, which a seek past this one would skip too. It is known only for
// [Activity.Lowest].
func (f *Failure) BehindOpen() bool { return f.around.behindOpen }

// LetterRefused reports whether the record should have become a dead letter, which could not be stored.
func (f *Failure) LetterRefused() bool { return strings.HasPrefix(f.Last.Error, letterRefused) }
