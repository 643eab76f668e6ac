package simulation

import (
	"errors"
	"slices"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// check compares what is stored with what everybody has seen. All work is done by now.
func (w *world) check() {
	w.readLog()
	defer w.checkStories() // last, because a lost record often has a wrong story too
	results, letters := w.read(resultTopic, 0, 0), w.readLetters()

	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkLog()
	w.checkProducer()
	for _, l := range w.readLoops {
		l.check()
	}
	for _, r := range w.readers {
		r.checkEndings(letters[r])
		r.checkKeyOrder()
		if r.name == transformName {
			r.checkResults(count(results), letters[r])
			r.checkResultOrder(results)
		}
	}
}

func count(records []*record) map[*record]int {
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

// checkProducer expects all that the producer has said to be true, and no record to have failed because of another.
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
			w.failf("%v is stored, although the producer said: %v", rec, rec.err)
		case rec.err != nil && !rec.mayFail():
			w.failf("%v has failed through no fault of its own: %v", rec, rec.err)
		}
	}
}

// mayFail reports whether the producer has had cause for the record's error. After a lost answer, a server that has lost
// track of the producer cannot say whether it has stored a batch.
func (r *record) mayFail() bool {
	return r.nature == oversized || errors.Is(r.err, producer.CodeDeliveryTimeout) ||
		r.producerForgotten && errors.Is(r.err, producer.CodeUndecided)
}

// checkEndings expects each record to be handled, in exactly one letter, or skipped for a cause that the test has made.
func (r *reader) checkEndings(letters map[*record]int) {
	for _, rec := range r.w.stored() {
		switch h, n := r.history(rec), letters[rec]; {
		case n > 1+h.replays:
			r.w.failf("%s: %v has %d letters", r.name, rec, n)
		case n > 0 && h.failures == 0:
			r.w.failf("%s: %v has a letter, but has never failed", r.name, rec)
		case n > 0 || h.excused:
		case h.firstSuccess == 0:
			r.w.failf("%s: %v is lost: it was not handled, and has no letter", r.name, rec)
		case h.lastSuccess < h.lastRewind:
			r.w.failf("%s: %v was not handled again after a seek", r.name, rec)
		}
	}
}

// checkKeyOrder expects a record's first call to wait until the record before it with the same key is handled or given up.
func (r *reader) checkKeyOrder() {
	for _, records := range r.w.log {
		latest := map[int]*record{} // by key
		for _, rec := range records {
			h, previous := r.history(rec), latest[rec.key]
			if h.excused || h.firstCall == 0 {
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

// checkResults expects each record to have either all its results or a letter, and that once.
func (r *reader) checkResults(results, letters map[*record]int) {
	for _, rec := range r.w.stored() {
		h, n := r.history(rec), results[rec]
		switch endings := n/resultsEach + letters[rec]; {
		case n > 0 && h.firstSuccess == 0:
			r.w.failf("%s: %v has the results of a call that failed", r.name, rec)
		case n%resultsEach != 0, endings > 1+h.replays, endings == 0 && !h.excused:
			r.w.failf("%s: %v has %d results and %d letters", r.name, rec, n, letters[rec])
		}
	}
}

// checkResultOrder expects the results of each partition in its order, except for those that a seek has asked for again.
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

// checkStories expects no story to say delivered of a record that the target has not accepted.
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
				w.failf("push: the story of %v at offset %d says delivered, but the target has not accepted it", rec, offset)
			}
		}
	}
}
