package simulation

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing/synctest"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/offsets"
)

// operatorTransport passes the operator's requests directly to the server, without faults. They take no time, so
// nothing happens between the operator's read of a position and the change that follows it.
type operatorTransport struct{ w *world }

type operatorKey struct{}

func isOperator(ctx context.Context) bool { return ctx.Value(operatorKey{}) != nil }

func (l operatorTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := context.WithValue(r.Context(), operatorKey{}, true)
	in, out := httptest.NewRequestWithContext(ctx, r.Method, r.URL.RequestURI(), r.Body), httptest.NewRecorder()
	in.Header = r.Header
	l.w.server.Load().ServeHTTP(out, in)
	return out.Result(), nil
}

// read returns the records that a partition has from an offset on.
func (w *world) read(topic string, partition, offset int) (all []*record) {
	for r, err := range w.operator.Read(w.ctx, topic, partition, producer.Read{Offset: strconv.Itoa(offset)}) {
		w.must(err)
		all = append(all, w.recordOf(r.Value))
	}
	return all
}

// readLog waits until all other goroutines are blocked, and brings world.log up to date. It must be called before any
// record is removed.
func (w *world) readLog() {
	synctest.Wait()
	for p := range w.log {
		w.log[p] = append(w.log[p], w.read(inputTopic, p, len(w.log[p]))...)
	}
}

// readDeadLetters returns how many dead letters each consumer has for each record, and notes those records as given up.
func (w *world) readDeadLetters() map[*reader]map[*record]int {
	letters := map[*reader]map[*record]int{}
	for _, r := range w.readers {
		letters[r] = countRecords(w.read(r.deadLetterTopic(), 0, 0))
		for rec := range letters[r] {
			w.locked(func() { r.history(rec).givenUp = true })
		}
	}
	return letters
}

// position is what a consumer has committed in a partition.
type position struct {
	next, lag int
	done      offsets.Set
}

func (p position) isDone(offset int) bool { return offset < p.next || p.done.Contains(int64(offset)) }

// positions returns a consumer's position in each partition.
func (w *world) positions(r *reader) []position {
	all := make([]position, w.Partitions)
	c, err := w.operator.Consumer(w.ctx, inputTopic, r.name)
	if errors.Is(err, producer.CodeUnknownConsumer) { // none of its claims has arrived yet
		w.readLog()
		for p := range all {
			all[p].lag = len(w.log[p])
		}
		return all
	}
	w.must(err)

	for _, p := range c.Partitions {
		done, err := offsets.Parse(p.Done)
		w.must(err)
		all[p.Partition] = position{next: int(p.NextOffset), lag: int(p.Lag), done: done}
	}
	return all
}

// recentOffset chooses a partition, and an offset near its end, where the consumers are at work. It may be the end
// itself.
func (w *world) recentOffset(rng random) (partition, offset int) {
	w.readLog()
	partition = rng.IntN(w.Partitions)
	return partition, max(len(w.log[partition])-rng.IntN(20), 0)
}

// allowSkip lets a consumer skip the records in [from, to). It leaves out those that the consumer has committed,
// because allowing a skip would hide their loss.
func (w *world) allowSkip(r *reader, partition, from, to int) {
	at := w.positions(r)[partition]
	w.mu.Lock()
	defer w.mu.Unlock()
	for offset := from; offset < to; offset++ {
		if !at.isDone(offset) {
			r.history(w.log[partition][offset]).maySkip = true
		}
	}
}

// noteRemoval notes that the records from one offset up to another are about to be trimmed or erased.
func (w *world) noteRemoval(partition, from, to int) {
	for _, r := range w.readers {
		w.allowSkip(r, partition, from, to)
	}
	for _, rec := range w.log[partition][from:to] {
		rec.removed = true
	}
}

func (w *world) trim(rng random) {
	partition, before := w.recentOffset(rng)
	w.stepf("partition %d is trimmed before offset %d", partition, before)
	w.noteRemoval(partition, 0, before)
	_, err := w.operator.Trim(w.ctx, inputTopic, partition, int64(before))
	w.must(err)
}

func (w *world) erase(rng random) {
	partition, from := w.recentOffset(rng)
	to := min(from+pick(rng, 1, 2, 5), len(w.log[partition]))
	if from == to {
		return
	}

	var q openapi.EraseRequest
	for offset := from; offset < to; offset++ {
		q.Offsets = append(q.Offsets, int64(offset))
		w.log[partition][offset].erased = true
	}

	w.stepf("partition %d: the offsets %v are erased", partition, q.Offsets)
	w.noteRemoval(partition, from, to)
	_, err := w.operator.Erase(w.ctx, inputTopic, partition, q)
	w.must(err)
}

// seek moves a consumer's position forward or back.
func (w *world) seek(rng random) {
	r := pick(rng, w.readers...)
	partition, to := w.recentOffset(rng)
	w.seekTo(r, partition, to)
}

func (w *world) seekTo(r *reader, partition, to int) {
	at := w.positions(r)[partition]
	w.stepf("%s: a seek in partition %d from offset %d to %d", r.name, partition, at.next, to)
	if to > at.next {
		w.allowSkip(r, partition, at.next, to)
	} else {
		w.noteRewind(r, partition, at, to)
	}
	_, err := w.operator.CommitPosition(w.ctx, inputTopic, r.name, partition,
		openapi.CommitRequest{NextOffset: int64(to), Rewind: true})
	w.must(err)
}

// noteRewind notes that a consumer is about to get the records from an offset on again.
func (w *world) noteRewind(r *reader, partition int, at position, to int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for offset := to; offset < len(w.log[partition]); offset++ {
		if rec := w.log[partition][offset]; at.isDone(offset) {
			h := r.history(rec)
			if h.replays++; offset < at.next && !rec.removed {
				h.lastRewind = w.nextEvent()
			}
		}
	}
}
