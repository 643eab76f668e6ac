package push

// Activity summarises a worker's in-flight requests and failing records in one partition.
type Activity struct {
	UnderWay int // number of requests in flight
	Failing  int // number of records that have failed and are being retried
	// Lowest describes the failing record with the lowest offset, if there is one.
	Lowest Failure
	// MostFailures is the highest number of failed attempts for any one record in the partition.
	MostFailures int
	// BreakerOpen is true if the partition's circuit breaker is open: recent attempts have all failed, so the worker
	// sends only one request per second.
	BreakerOpen bool
}

// failureAdviceInput holds the settings and partition state that [Failure.Advice] needs to explain a delivery
// failure. The zero value describes a push subscription with concurrency 1 and no dead-letter topic.
type failureAdviceInput struct {
	name              Name
	concurrent        bool
	windowFull        bool // the in-flight window is full, which blocks all later records
	breakerOpen       bool
	earlierUnfinished bool // an earlier record is undelivered, so seeking past the failing one would skip it too
	deadLetterAfter   int  // number of record-specific failures before dead-lettering; 0 without a dead-letter topic
	gaveUpOnClosed    bool // see Worker.gaveUpOnClosed
}

// BlocksPartition reports whether all later records of the partition wait for the failing one, whatever their keys. It
// applies only to [Activity.Lowest].
func (f *Failure) BlocksPartition() bool { return !f.context.concurrent || f.context.windowFull }

// Activity returns a summary for each partition that has requests in flight or failing records.
func (w *Worker) Activity() map[int]Activity {
	w.mu.Lock()
	defer w.mu.Unlock()

	fc := failureAdviceInput{name: w.opts.Name, concurrent: !w.config.inOrder, gaveUpOnClosed: w.gaveUpOnClosed}
	if t := w.config.target; t != nil && t.DeadLetterTopic != "" {
		fc.deadLetterAfter = t.MaxAttempts
	}

	all := map[int]Activity{}
	for partition, failed := range w.failures {
		a := Activity{Failing: len(failed.byOffset), Lowest: w.toPublicFailure(partition, failed.byOffset[0])}
		a.Lowest.context = fc
		a.MostFailures = a.Lowest.Times
		if failed.mostFailed != nil {
			a.MostFailures = max(a.MostFailures, int(failed.mostFailed.times))
		}
		if pp := w.pushers[partition]; pp != nil && !pp.inOrder {
			fc := &a.Lowest.context
			a.BreakerOpen = pp.isCircuitBreakerOpen()
			fc.windowFull = pp.isBlockedByInFlightLimit()
			fc.breakerOpen = a.BreakerOpen
			fc.earlierUnfinished = pp.window.Position() < a.Lowest.Offset
		}
		all[partition] = a
	}

	for pp := range w.allPushers {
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

// WillGiveUp reports whether the record will be dead-lettered if it keeps failing in the same way while the
// target accepts other records. Call it only on a Failure taken from [Activity.Lowest], because others lack the
// necessary state.
func (f *Failure) WillGiveUp() bool {
	if f.context.deadLetterAfter <= 0 || f.LetterRefused() || f.hasCountingStopped() {
		return false
	}
	return f.Last.Counts() || f.context.concurrent && f.Last.mayBeCausedByRecord()
}

// NeedsAcceptedRecord reports whether the record's last failure has not counted only because the target has accepted no
// other record. Call it only on a Failure taken from [Activity.Lowest].
func (f *Failure) NeedsAcceptedRecord() bool {
	return f.context.concurrent && f.Last.mayBeCausedByRecord() && !f.Last.Counts()
}

// hasCountingStopped reports whether the target closes the record's connections, and another record has already become
// a dead letter for that reason.
func (f *Failure) hasCountingStopped() bool { return f.context.gaveUpOnClosed && f.Last.WasClosed() }

// BehindOpen reports whether an earlier record in the partition is still undelivered, in which case seeking
// past the failing record would skip both. Call it only on a Failure taken from [Activity.Lowest], because
// others lack the necessary state.
func (f *Failure) BehindOpen() bool { return f.context.earlierUnfinished }

// LetterRefused reports whether the worker tried to move the record to the dead-letter topic, but the write
// failed.
func (f *Failure) LetterRefused() bool { return f.Last.letterRefused }
