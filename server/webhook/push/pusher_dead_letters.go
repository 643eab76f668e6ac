package push

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

const (
	// maxDeadLetters and maxDeadLetterBytes limit one transaction of dead letters. A transaction may contain at
	// most 100 appends.
	maxDeadLetters     = 100
	maxDeadLetterBytes = 512 << 10
	// maxPendingDeadLetters is how many dead letters may be waiting to be written before the partition stops
	// sending requests. The limit bounds memory, because each one holds its full record.
	maxPendingDeadLetters = 2 * maxDeadLetters
)

// pendingDeadLetter is a failed record that is waiting to be written to the dead-letter topic. Until then the
// record stays unfinished, and blocks later records with the same key.
type pendingDeadLetter struct {
	topic   string // the dead-letter topic, or "" if the record is only to be skipped
	record  *Record
	release func()
	last    Attempt
}

// isLastAttempt reports whether to stop retrying a record after the failed attempt a. With giveUpEarly, retries
// can stop before maxAttempts. The caller sets it when the records of one failing key block other keys (see
// [window.Window.ShouldGiveUpEarly]).
func (f *failingRecord) isLastAttempt(a *Attempt, maxAttempts int, giveUpEarly bool) bool {
	return a.Counts() && int(f.counted) >= maxAttempts || giveUpEarly && !a.isRetryLaterStatus()
}

// canGiveUp reports whether a record that keeps failing is ever dead-lettered or skipped.
func (t *Target) canGiveUp() bool { return t.Skip || t.DeadLetterTopic != "" }

// decideToStopRetrying reports whether a record that has just failed should be dead-lettered or skipped instead
// of retried. A target that closes connections without responding may simply be down, so at most one record is
// given up for that reason until it responds again. The caller must hold Worker.mu.
func (pp *partitionPusher) decideToStopRetrying(t *Target, f *failingRecord, a *Attempt, awaitedOffset int64) bool {
	giveUpEarly := !pp.inOrder && pp.window.ShouldGiveUpEarly(f.offset, awaitedOffset)
	if !f.isLastAttempt(a, t.MaxAttempts, giveUpEarly) || !t.canGiveUp() {
		return false
	}

	closed := a.WasClosed()
	if closed && pp.w.gaveUpOnClosed {
		return false
	}
	if closed {
		pp.w.gaveUpOnClosed = true
	}
	return true
}

// finishUndeliverableRecord completes a record that has been dead-lettered or skipped, and sets GivenUp on its last
// attempt. The caller must hold Worker.mu.
func (pp *partitionPusher) finishUndeliverableRecord(last *Attempt) {
	pp.window.GiveUp(last.Offset)
	pp.finishRecord(last.Offset, false)
	last.GivenUp = true
	last.RetryAt = time.Time{}
}

// flushDeadLetters writes the pending dead letters in batches. Dead letters that are queued while it runs are
// left for the next call.
func (pp *partitionPusher) flushDeadLetters() {
	pp.w.mu.Lock()
	due := pp.pendingDeadLetters
	pp.w.mu.Unlock()

	for len(due) > 0 {
		batch := due[:pp.deadLetterBatchSize(due)]
		if log, ok := pp.w.opts.Log.(recordSkipper); ok && batch[0].topic == "" {
			pp.skipRecord(log, batch[0])
		} else {
			pp.storeDeadLetterBatch(batch)
		}

		due = due[len(batch):]
		pp.updateStateAndScheduleRequests(func() {
			pp.pendingDeadLetters = append([]*pendingDeadLetter(nil), pp.pendingDeadLetters[len(batch):]...)
		})
		for _, d := range batch {
			d.release()
			pp.w.reportAttempt(&d.last)
		}
	}
}

// deadLetterBatchSize returns how many dead letters from the front of the queue fit into one transaction.
func (pp *partitionPusher) deadLetterBatchSize(due []*pendingDeadLetter) int {
	if _, takesSeveral := pp.w.opts.Log.(deadLetterBatchCommitter); !takesSeveral {
		return 1
	}

	n, bytes := 1, due[0].record.size()
	for ; n < min(len(due), maxDeadLetters) && due[n].topic == due[0].topic; n++ {
		bytes += due[n].record.size()
		if bytes > maxDeadLetterBytes {
			break
		}
	}
	return n
}

// storeDeadLetterBatch writes a batch of dead letters, and marks their records as finished. If a single dead
// letter may have caused the batch to be rejected, it tries them one by one. A record whose dead letter cannot
// be written goes back to being retried.
//
// The offsets of delivered records are committed first, in a separate write. They may already be stored, if the
// response to an earlier commit was lost. The storage engine would then take a combined write for a duplicate,
// and reject its dead letters.
func (pp *partitionPusher) storeDeadLetterBatch(batch []*pendingDeadLetter) {
	if pp.collectCommittableOffsets() != pp.committed || pp.mayHaveExpired() {
		if err := pp.commitProgress(); err != nil {
			pp.onDeadLetterWriteResult(batch, err)
			return
		}
	}

	missing, err := pp.tryStoreDeadLetters(batch)
	for len(batch) > 1 && len(missing) > 0 && pp.leaseCtx.Err() == nil {
		if err != nil && !shouldRetryDeadLettersIndividually(err) {
			break
		}
		var refused []*pendingDeadLetter
		refused, err = pp.tryStoreDeadLetters(missing[:1])
		pp.onDeadLetterWriteResult(refused, err)
		missing = missing[1:]
	}
	pp.onDeadLetterWriteResult(missing, cmp.Or(err, pp.leaseCtx.Err()))
}

// tryStoreDeadLetters writes dead letters in one transaction, and marks their records as finished. On failure,
// it returns the dead letters that still need to be written.
//
// That may be only part of the batch: an earlier write that timed out may have stored some of them after all,
// which makes the storage engine reject the whole batch. The committed offsets show which ones are stored.
func (pp *partitionPusher) tryStoreDeadLetters(batch []*pendingDeadLetter) (unstored []*pendingDeadLetter, err error) {
	var stored partitionProgress
	if err = pp.commitDeadLetters(batch); err != nil {
		stored = pp.verifyLeaseStillHeld()
	}

	for i, d := range batch {
		if err == nil || stored.isDone(d.record.Offset) {
			pp.onDeadLetterWriteResult(batch[i:i+1], nil)
		} else {
			unstored = append(unstored, d)
		}
	}
	return unstored, err
}

// skipRecord moves the consumer past a failed record. It uses a seek, because a commit would record it as
// delivered. A seek revokes the partition lease regardless of who holds it, so skipRecord first commits its
// progress to verify that this worker is still the holder.
func (pp *partitionPusher) skipRecord(log recordSkipper, d *pendingDeadLetter) {
	ctx, cancel := pp.w.newStorageCallContext()
	defer cancel()
	if pp.commitProgress() == nil && log.Skip(ctx, pp.Lease, d.record.Offset) == nil {
		// Skipping the record has ended the partition lease, so stop sending now. Otherwise the next record
		// would be sent but could not be committed, and would be delivered twice.
		pp.markLeaseLost()
		pp.updateStateAndScheduleRequests(func() { pp.finishUndeliverableRecord(&d.last) })
		return
	}

	pp.markLeaseUncertain() // the seek may have taken effect despite the error, which would have ended the lease
	pp.updateStateAndScheduleRequests(func() { pp.requeueForRetry(&d.last) })
}

// shouldRetryDeadLettersIndividually reports whether a transaction may have been rejected because of only some of its
// dead letters, such as one whose record has just been erased or is already dead-lettered.
func shouldRetryDeadLettersIndividually(err error) bool {
	code := store.CodeOf(err)
	return code == store.CodeConsumerFenced || code == store.CodeOffsetBehind ||
		code == store.CodeTooLarge || code == store.CodeInvalidArgument
}

// commitDeadLetters atomically writes dead letters and commits the offsets of their original records.
func (pp *partitionPusher) commitDeadLetters(batch []*pendingDeadLetter) error {
	o := &pp.w.opts
	first := batch[0].record
	deadLetters := make([]DeadLetter, len(batch))
	ranges := make([]offsets.Range, len(batch))
	for i, d := range batch {
		deadLetters[i] = DeadLetter{Topic: d.topic, Record: o.newDeadLetterRecord(d.record, &d.last)}
		ranges[i] = offsets.Range{First: d.record.Offset, Last: d.record.Offset}
	}

	position := partitionProgress{pp.committed.next, offsets.Of(ranges...)}
	if pp.inOrder {
		position = partitionProgress{next: first.Offset + 1}
	}

	// Build the idempotency key from the record ID and the lease generation. The generation changes on a seek,
	// so a record that is replayed and fails again gets a new dead letter. The webhook ID would not work here,
	// because two records can share one, and the second dead letter would be dropped as a duplicate.
	deadLetters[0].IdempotencyKey = fmt.Sprintf("%s.%d", o.recordID(first), pp.Generation)
	// Add a hash of the batch's offsets to the idempotency key, so that a different batch with the same first
	// record is not mistaken for a retry.
	if len(batch) > 1 {
		deadLetters[0].IdempotencyKey += fmt.Sprintf(".%.8x", sha256.Sum256(position.done.Append(nil)))
	}
	return pp.sendOffsetCommit(position, deadLetters)
}

// onDeadLetterWriteResult marks the batch's records as finished if their dead letters were written. If the
// write failed, it records the error, and requeues the records for delivery.
func (pp *partitionPusher) onDeadLetterWriteResult(batch []*pendingDeadLetter, writeErr error) {
	w := pp.w
	w.mu.Lock()
	defer w.mu.Unlock()

	for _, d := range batch {
		a := &d.last
		if writeErr == nil {
			pp.finishUndeliverableRecord(a)
			continue
		}

		// The consumer is further on than this pusher knew, so an earlier write that timed out may have stored the
		// dead letter. Do not report it as missing. The next commit or lease shows what is left to do.
		if store.CodeOf(writeErr) == store.CodeOffsetBehind {
			pp.requeueForRetry(a)
			continue
		}

		a.letterRefused = true
		a.Error = "the dead letter was not stored: " + string(store.CodeOf(writeErr))
		if e, ok := errors.AsType[*store.Error](writeErr); ok {
			a.Error += ": " + e.Detail
		}
		if f := w.findFailingRecord(pp.Partition, a.Offset); f != nil {
			f.setLastResult(a)
		}
		pp.requeueForRetry(a)
	}
}

// requeueForRetry schedules another delivery attempt for a record that could not be dead-lettered or skipped.
// The caller must hold Worker.mu.
func (pp *partitionPusher) requeueForRetry(last *Attempt) {
	if last.WasClosed() {
		pp.w.gaveUpOnClosed = false
	}

	// The write may have failed because the record was just erased. Clear the cache and reschedule the record
	// now, so that it is read again and dropped if it is gone. If it still exists, admitRequestOrPostpone makes it
	// wait out its backoff.
	pp.pages.clear()
	pp.scheduleRetry(last.Offset, time.Now())
}
