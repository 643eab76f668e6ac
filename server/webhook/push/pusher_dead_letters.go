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
	// deadLetterErrorPrefix begins the error of an attempt after which the record should have become a dead letter.
	deadLetterErrorPrefix = "the dead letter was not stored: "
	// The most letters in one transaction, which may have 100 appends, and the size of their records.
	maxDeadLetters     = 100
	maxDeadLetterBytes = 512 << 10
	// maxPendingDeadLetters is how many letters may wait for the log before a lane starts no more requests. Each keeps its record.
	maxPendingDeadLetters = 2 * maxDeadLetters
)

// pendingDeadLetter is a record that is due to become a dead letter. It is delayed in the window meanwhile, so its key waits.
type pendingDeadLetter struct {
	topic   string // "": the record is only skipped, through a [skippingLog]
	record  *Record
	release func()
	last    Attempt
}

// isLastAttempt reports whether an attempt that has just failed should be a record's last. shed is the result of [window.Window.Sheds].
func (f *failingRecord) isLastAttempt(a *Attempt, maxAttempts int, shed bool) bool {
	return a.Counts() && int(f.counted) >= maxAttempts || shed && !a.isRetryLaterStatus()
}

// decideToGiveUp decides whether a record that has just failed gets no more attempts. The caller holds Worker.mu.
func (pp *partitionPusher) decideToGiveUp(t *Target, f *failingRecord, a *Attempt) bool {
	closed := a.noResponseCause == causeClosed
	if !f.isLastAttempt(a, t.MaxAttempts, !pp.inOrder && pp.window.Sheds(f.offset)) || !t.Skip && t.DeadLetterTopic == "" || closed && pp.w.gaveUpOnClosed {
		return false
	}
	if closed {
		pp.w.gaveUpOnClosed = true
	}
	return true
}

// markRecordGivenUp finishes the record of an attempt, which is skipped or has become a dead letter. The caller holds Worker.mu.
func (pp *partitionPusher) markRecordGivenUp(last *Attempt) {
	pp.window.GiveUp(last.Offset)
	pp.finishRecord(last.Offset, false)
	last.GivenUp, last.RetryAt = true, time.Time{}
}

// flushDeadLetters stores the letters that are due. Those that become due meanwhile go together in the next call.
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
		pp.updateAndSchedule(func() {
			pp.pendingDeadLetters = append([]*pendingDeadLetter(nil), pp.pendingDeadLetters[len(batch):]...)
		})
		for _, d := range batch {
			d.release()
			pp.w.reportAttempt(&d.last)
		}
	}
}

// deadLetterBatchSize returns how many of the first letters fit into one transaction.
func (pp *partitionPusher) deadLetterBatchSize(due []*pendingDeadLetter) int {
	if _, takesSeveral := pp.w.opts.Log.(bulkCommitLog); !takesSeveral {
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

// storeDeadLetterBatch stores some dead letters and finishes their records. A record whose letter is not stored goes on waiting for its retry.
//
// An engine takes letters only with a commit whose offsets are all new, so each record gets one. The progress therefore
// goes first, in a commit of its own: if an earlier commit of it had lost its answer, the letters would be refused.
func (pp *partitionPusher) storeDeadLetterBatch(batch []*pendingDeadLetter) {
	if pp.collectProgress() != pp.committed || pp.mayHaveExpired() {
		if err := pp.commitProgress(); err != nil {
			pp.onDeadLetterResult(batch, err)
			return
		}
	}
	missing, err := pp.tryStoreDeadLetters(batch)
	for len(batch) > 1 && len(missing) > 0 && pp.leaseCtx.Err() == nil && (err == nil || mayAffectOnlySomeDeadLetters(err)) {
		var refused []*pendingDeadLetter
		refused, err = pp.tryStoreDeadLetters(missing[:1])
		pp.onDeadLetterResult(refused, err)
		missing = missing[1:]
	}
	pp.onDeadLetterResult(missing, cmp.Or(err, pp.leaseCtx.Err()))
}

// tryStoreDeadLetters writes some letters in one transaction. It finishes the records that have a letter then, and returns the
// other letters with the transaction's error.
//
// An error does not tell which are stored. A transaction can land after its timeout, and its records then fail again
// together with others. The engine refuses that second transaction, in which only some records have a letter.
func (pp *partitionPusher) tryStoreDeadLetters(batch []*pendingDeadLetter) (missing []*pendingDeadLetter, err error) {
	var stored partitionProgress
	if err = pp.commitDeadLetters(batch); err != nil {
		stored = pp.checkLease()
	}
	for i, d := range batch {
		if err == nil || stored.isDone(d.record.Offset) {
			pp.onDeadLetterResult(batch[i:i+1], nil)
		} else {
			missing = append(missing, d)
		}
	}
	return missing, err
}

// skipRecord moves the position past a record without counting it as handled, which ends the lease. A seek is not fenced, so
// a commit first shows that the lane still has the partition.
func (pp *partitionPusher) skipRecord(log recordSkipper, d *pendingDeadLetter) {
	ctx, cancel := pp.w.newLogCallContext()
	defer cancel()
	if pp.commitProgress() == nil && log.Skip(ctx, pp.Lease, d.record.Offset) == nil {
		pp.markLeaseLost() // first, or the next record would start, and be sent again under the next lease
		pp.updateAndSchedule(func() { pp.markRecordGivenUp(&d.last) })
		return
	}
	pp.markLeaseUncertain() // the seek may have landed
	pp.updateAndSchedule(func() { pp.requeueForRetry(&d.last) })
}

// mayAffectOnlySomeDeadLetters reports whether a transaction may have been refused for only some of its letters, such as one whose
// record has just been erased, or has a letter already.
func mayAffectOnlySomeDeadLetters(err error) bool {
	code := store.CodeOf(err)
	return code == store.CodeConsumerFenced || code == store.CodeOffsetBehind || code == store.CodeTooLarge || code == store.CodeInvalidArgument
}

// commitDeadLetters commits letters together with their records.
func (pp *partitionPusher) commitDeadLetters(batch []*pendingDeadLetter) error {
	o, first := &pp.w.opts, batch[0].record
	letters, ranges := make([]DeadLetter, len(batch)), make([]offsets.Range, len(batch))
	for i, d := range batch {
		letters[i] = DeadLetter{Topic: d.topic, Record: o.newDeadLetterRecord(d.record, &d.last)}
		ranges[i] = offsets.Range{First: d.record.Offset, Last: d.record.Offset}
	}
	position := partitionProgress{pp.committed.next, offsets.Of(ranges...)}
	if pp.inOrder {
		position = partitionProgress{next: first.Offset + 1}
	}
	// With the generation, a record that is replayed and fails again is not taken for a retry. The webhook-id would
	// not do: two records of one event share it, and the second would get no letter.
	letters[0].IdempotencyKey = fmt.Sprintf("%s.%d", o.recordID(first), pp.Generation)
	if len(batch) > 1 { // another set of letters must not be taken for a retry either
		letters[0].IdempotencyKey += fmt.Sprintf(".%.8x", sha256.Sum256(position.done.Append(nil)))
	}
	return pp.sendCommit(position, letters)
}

// onDeadLetterResult finishes the records of some letters, or else notes why they were not stored.
func (pp *partitionPusher) onDeadLetterResult(batch []*pendingDeadLetter, refusal error) {
	w := pp.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range batch {
		a := &d.last
		if refusal == nil {
			pp.markRecordGivenUp(a)
			continue
		}
		a.Error = deadLetterErrorPrefix + string(store.CodeOf(refusal))
		if e, ok := errors.AsType[*store.Error](refusal); ok {
			a.Error += ": " + e.Detail
		}
		if f := w.findFailure(pp.Partition, a.Offset); f != nil {
			f.setLastResult(a)
		}
		pp.requeueForRetry(a)
	}
}

// requeueForRetry takes a record back that could not be given up. The caller holds Worker.mu.
func (pp *partitionPusher) requeueForRetry(last *Attempt) {
	if last.noResponseCause == causeClosed {
		pp.w.gaveUpOnClosed = false
	}
	// The letter of a record that has just been erased is refused too, and a new page shows that at once. If the
	// record is still there, beginRequest makes it wait for its retry.
	pp.pages.clear()
	pp.scheduleRetry(last.Offset, time.Now())
}
