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
	// letterRefused begins the error of an attempt after which the record should have become a dead letter.
	letterRefused = "the dead letter was not stored: "
	// The most letters in one transaction, which may have 100 appends, and the size of their records.
	maxLetters     = 100
	maxLetterBytes = 512 << 10
	// maxDue is how many letters may wait for the log before a lane starts no more requests. Each keeps its record.
	maxDue = 2 * maxLetters
)

// letter is a record that is due to become a dead letter. It is delayed in the window meanwhile, so its key waits.
type letter struct {
	topic   string // "": the record is only skipped, through a [skippingLog]
	record  *Record
	release func()
	last    Attempt
}

// isLast reports whether an attempt that has just failed should be a record's last. shed is the result of [window.Window.Sheds].
func (f *failure) isLast(a *Attempt, maxAttempts int, shed bool) bool {
	return a.Counts() && int(f.counted) >= maxAttempts || shed && !a.asksForTime()
}

// givesUp decides whether a record that has just failed gets no more attempts. The caller holds Worker.mu.
func (l *lane) givesUp(t *Target, f *failure, a *Attempt) bool {
	closed := a.unanswered == causeClosed
	if !f.isLast(a, t.MaxAttempts, !l.inOrder && l.window.Sheds(f.offset)) || !t.Skip && t.DeadLetterTopic == "" || closed && l.w.gaveUpOnClosed {
		return false
	}
	if closed {
		l.w.gaveUpOnClosed = true
	}
	return true
}

// giveUp finishes the record of an attempt, which is skipped or has become a dead letter. The caller holds Worker.mu.
func (l *lane) giveUp(last *Attempt) {
	l.window.GiveUp(last.Offset)
	l.finish(last.Offset, false)
	last.GivenUp, last.RetryAt = true, time.Time{}
}

// storeLetters stores the letters that are due. Those that become due meanwhile go together in the next call.
func (l *lane) storeLetters() {
	l.w.mu.Lock()
	due := l.due
	l.w.mu.Unlock()
	for len(due) > 0 {
		batch := due[:l.batchSize(due)]
		if log, ok := l.w.o.Log.(skippingLog); ok && batch[0].topic == "" {
			l.skip(log, batch[0])
		} else {
			l.bury(batch)
		}
		due = due[len(batch):]
		l.update(func() { l.due = append([]*letter(nil), l.due[len(batch):]...) })
		for _, d := range batch {
			d.release()
			l.w.tell(&d.last)
		}
	}
}

// batchSize returns how many of the first letters fit into one transaction.
func (l *lane) batchSize(due []*letter) int {
	if _, takesSeveral := l.w.o.Log.(bulkLog); !takesSeveral {
		return 1
	}
	n, bytes := 1, due[0].record.size()
	for ; n < min(len(due), maxLetters) && due[n].topic == due[0].topic; n++ {
		bytes += due[n].record.size()
		if bytes > maxLetterBytes {
			break
		}
	}
	return n
}

// bury stores some dead letters and finishes their records. A record whose letter is not stored goes on waiting for its retry.
//
// An engine takes letters only with a commit whose offsets are all new, so each record gets one. The progress therefore
// goes first, in a commit of its own: if an earlier commit of it had lost its answer, the letters would be refused.
func (l *lane) bury(batch []*letter) {
	if l.progress() != l.committed || l.doubtful() {
		if err := l.commit(); err != nil {
			l.settleLetters(batch, err)
			return
		}
	}
	missing, err := l.tryLetters(batch)
	for len(batch) > 1 && len(missing) > 0 && l.held.Err() == nil && (err == nil || concernsOneLetter(err)) {
		var refused []*letter
		refused, err = l.tryLetters(missing[:1])
		l.settleLetters(refused, err)
		missing = missing[1:]
	}
	l.settleLetters(missing, cmp.Or(err, l.held.Err()))
}

// tryLetters writes some letters in one transaction. It finishes the records that have a letter then, and returns the
// other letters with the transaction's error.
//
// An error does not tell which are stored. A transaction can land after its timeout, and its records then fail again
// together with others. The engine refuses that second transaction, in which only some records have a letter.
func (l *lane) tryLetters(batch []*letter) (missing []*letter, err error) {
	var stored progress
	if err = l.writeLetters(batch); err != nil {
		stored = l.checkLease()
	}
	for i, d := range batch {
		if err == nil || stored.has(d.record.Offset) {
			l.settleLetters(batch[i:i+1], nil)
		} else {
			missing = append(missing, d)
		}
	}
	return missing, err
}

// skip moves the position past a record without counting it as handled, which ends the lease. A seek is not fenced, so
// a commit first shows that the lane still has the partition.
func (l *lane) skip(log skippingLog, d *letter) {
	ctx, cancel := l.w.callContext()
	defer cancel()
	if l.commit() == nil && log.Skip(ctx, l.Lease, d.record.Offset) == nil {
		l.lose() // first, or the next record would start, and be sent again under the next lease
		l.update(func() { l.giveUp(&d.last) })
		return
	}
	l.doubt() // the seek may have landed
	l.update(func() { l.retryInstead(&d.last) })
}

// concernsOneLetter reports whether a transaction may have been refused for only some of its letters, such as one whose
// record has just been erased, or has a letter already.
func concernsOneLetter(err error) bool {
	code := store.CodeOf(err)
	return code == store.CodeConsumerFenced || code == store.CodeOffsetBehind || code == store.CodeTooLarge || code == store.CodeInvalidArgument
}

// writeLetters commits letters together with their records.
func (l *lane) writeLetters(batch []*letter) error {
	o, first := &l.w.o, batch[0].record
	letters, ranges := make([]DeadLetter, len(batch)), make([]offsets.Range, len(batch))
	for i, d := range batch {
		letters[i] = DeadLetter{Topic: d.topic, Record: o.deadLetter(d.record, &d.last)}
		ranges[i] = offsets.Range{First: d.record.Offset, Last: d.record.Offset}
	}
	with := progress{l.committed.next, offsets.Of(ranges...)}
	if l.inOrder {
		with = progress{next: first.Offset + 1}
	}
	// With the generation, a record that is replayed and fails again is not taken for a retry. The webhook-id would
	// not do: two records of one event share it, and the second would get no letter.
	letters[0].IdempotencyKey = fmt.Sprintf("%s.%d", o.recordID(first), l.Generation)
	if len(batch) > 1 { // another set of letters must not be taken for a retry either
		letters[0].IdempotencyKey += fmt.Sprintf(".%.8x", sha256.Sum256(with.done.Append(nil)))
	}
	return l.write(with, letters)
}

// settleLetters finishes the records of some letters, or else notes why they were not stored.
func (l *lane) settleLetters(batch []*letter, refusal error) {
	w := l.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range batch {
		a := &d.last
		if refusal == nil {
			l.giveUp(a)
			continue
		}
		a.Error = letterRefused + string(store.CodeOf(refusal))
		if e, ok := errors.AsType[*store.Error](refusal); ok {
			a.Error += ": " + e.Detail
		}
		if f := w.failureAt(l.Partition, a.Offset); f != nil {
			f.noteResult(a)
		}
		l.retryInstead(a)
	}
}

// retryInstead takes a record back that could not be given up. The caller holds Worker.mu.
func (l *lane) retryInstead(last *Attempt) {
	if last.unanswered == causeClosed {
		l.w.gaveUpOnClosed = false
	}
	// The letter of a record that has just been erased is refused too, and a new page shows that at once. If the
	// record is still there, beginRequest makes it wait for its retry.
	l.pages.clear()
	l.wakeAt(last.Offset, time.Now())
}
