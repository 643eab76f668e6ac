package simulation

import (
	"errors"
	"slices"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// check compares what is stored with what the producer, the read loops and the consumers have seen. All work must be
// done.
func (w *world) check() {
	w.readLog()
	defer w.checkStories() // last, because a lost record often has a wrong story too
	results, letters := w.read(resultTopic, 0, 0), w.readDeadLetters()

	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkLog()
	w.checkProducer()
	for _, l := range w.readLoops {
		l.check()
	}
	for _, r := range w.readers {
		r.checkRecordOutcomes(letters[r])
		r.checkKeyOrder()
		if r.name == transformName {
			r.checkResults(countRecords(results), letters[r])
			r.checkResultOrder(results)
		}
	}
}

// countRecords returns how often each record occurs.
func countRecords(records []*record) map[*record]int {
	times := map[*record]int{}
	for _, rec := range records {
		times[rec]++
	}
	return times
}

// stored returns the records of all partitions, one partition after the other.
func (w *world) stored() []*record { return slices.Concat(w.log...) }

// checkLog expects each partition to have its records in the order of their sends, and none twice.
func (w *world) checkLog() {
	for partition, records := range w.log {
		last := -1
		for offset, rec := range records {
			if rec.byOperator {
				continue
			}
			if rec.partition != partition || rec.id <= last {
				w.failf("%v is stored at offset %d of partition %d, after record %d", rec, offset, partition, last)
			}
			last = rec.id
		}
	}
}

// checkProducer expects every outcome that the producer has reported to be true, and no record to have failed because
// of another.
func (w *world) checkProducer() {
	for _, rec := range w.records {
		offset := int64(slices.Index(w.log[rec.partition], rec))
		switch {
		case rec.undone:
		case rec.err == nil && offset < 0:
			w.failf("%v was confirmed, but is not stored", rec)
		case rec.err == nil && rec.ack.Offset >= 0 && rec.ack.Offset != offset:
			w.failf("%v was confirmed with offset %d, but is stored at %d", rec, rec.ack.Offset, offset)
		case producer.OutcomeOf(rec.err) == openapi.NotApplied && offset >= 0:
			w.failf("%v is stored, but the producer reported it as not applied: %v", rec, rec.err)
		case rec.err != nil && !rec.mayFail():
			w.failf("%v failed without a valid cause: %v", rec, rec.err)
		}
	}
}

// mayFail reports whether the record's error has a valid cause. After a lost response, a server that has forgotten the
// producer cannot say whether it has stored a batch.
func (r *record) mayFail() bool {
	return r.kind == oversized || r.abandoned || errors.Is(r.err, producer.CodeDeliveryTimeout) ||
		r.producerForgotten && errors.Is(r.err, producer.CodeUndecided)
}

// checkRecordOutcomes expects each record to be handled, in exactly one dead letter, or skipped for a cause that the
// test has made.
func (r *reader) checkRecordOutcomes(letters map[*record]int) {
	for _, rec := range r.w.stored() {
		switch h, n := r.history(rec), letters[rec]; {
		case n > 1+h.replays:
			r.w.failf("%s: %v has %d dead letters, want at most %d", r.name, rec, n, 1+h.replays)
		case n > 0 && h.failures == 0:
			r.w.failf("%s: %v has a dead letter, but has never failed", r.name, rec)
		case n > 0 || h.maySkip:
		case h.firstSuccess == 0:
			r.w.failf("%s: %v is lost: it was not handled, and has no dead letter", r.name, rec)
		case h.lastSuccess < h.lastRewind:
			r.w.failf("%s: %v was not handled again after a seek", r.name, rec)
		}
	}
}

// checkKeyOrder expects a record's first call to wait until the record before it with the same key is handled or given
// up.
func (r *reader) checkKeyOrder() {
	for _, records := range r.w.log {
		latest := map[int]*record{} // by key
		for _, rec := range records {
			h, previous := r.history(rec), latest[rec.key]
			if h.maySkip || h.firstCall == 0 {
				continue
			}
			if latest[rec.key] = rec; previous == nil {
				continue
			}
			if p := r.history(previous); h.firstCall < p.firstCall || h.firstCall < p.firstSuccess && !p.givenUp {
				r.w.failf("%s: %v has overtaken %v", r.name, rec, previous)
			}
		}
	}
}

// checkResults expects each record to have either all its results or a dead letter, exactly once.
func (r *reader) checkResults(results, letters map[*record]int) {
	for _, rec := range r.w.stored() {
		h, n := r.history(rec), results[rec]
		switch outcomes := n/resultsEach + letters[rec]; {
		case n > 0 && h.firstSuccess == 0:
			r.w.failf("%s: %v has the results of a call that failed", r.name, rec)
		case n%resultsEach != 0, outcomes > 1+h.replays, outcomes == 0 && !h.maySkip:
			r.w.failf("%s: %v has %d results and %d dead letters, want either %d results or one dead letter",
				r.name, rec, n, letters[rec], resultsEach)
		}
	}
}

// checkResultOrder expects the results of each partition in its order, except for those that a seek has asked for
// again.
func (r *reader) checkResultOrder(results []*record) {
	last := make([]int, r.w.Partitions)
	for _, rec := range results {
		if r.history(rec).replays > 0 || rec.byOperator {
			continue
		}
		if rec.id < last[rec.partition] {
			r.w.failf("%s: a result of %v comes after one of record %d", r.name, rec, last[rec.partition])
		}
		last[rec.partition] = rec.id
	}
}

// checkStories expects no story (delivery trace) to show a record as delivered unless the target has accepted it.
func (w *world) checkStories() {
	for partition, records := range w.log {
		for offset, rec := range records {
			var accepted bool
			if w.locked(func() { accepted = w.push.history(rec).firstSuccess > 0 }); accepted {
				continue
			}
			story, err := w.operator.Story(w.ctx, inputTopic, producer.StoryOf{Partition: partition, Offset: int64(offset)})
			w.must(err)
			if slices.ContainsFunc(story.Consumers, func(c openapi.StoryConsumer) bool {
				return c.Outcome == openapi.StoryOutcomeDelivered
			}) {
				w.failf("push: the story of %v at offset %d says delivered, but the target has not accepted it",
					rec, offset)
			}
		}
	}
}
