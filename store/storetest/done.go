package storetest

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/offsets"
)

func testDone(t *testing.T, f Factory) {
	for name, test := range map[string]func(*env){
		"merged":       doneMerged,
		"refused":      doneRefused,
		"limits":       doneLimits,
		"most-ranges":  doneMostRanges,
		"letters":      doneSeveralLetters,
		"claims":       doneClaims,
		"seeks":        doneSeeks,
		"wakes":        doneClearedWakesClaims,
		"trimmed":      doneTrimmed,
		"finished":     doneFinished,
		"with-appends": doneWithAppends,
		"concurrent":   doneConcurrent,
		"erased":       doneErased,
		"restart":      doneRestart,
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, f)
			e.needs("consumers", "keys", "transactions", "done")
			test(e)
		})
	}
}

// worker is the member "m" of the consumer "c", with the lease of a partition.
type worker struct {
	*env
	p     store.Partition
	lease store.Lease
}

// working fills a partition and claims it.
func (e *env) working(records int) *worker {
	e.t.Helper()
	w := &worker{env: e, p: e.filled(1, records)}
	w.claims(0, "")
	return w
}

// claims claims again, and expects the first offset and the done ones.
func (w *worker) claims(first int64, done string) {
	w.t.Helper()
	if w.lease = w.leased(claim(w.p, "c", "m"), first); w.lease.Done.String() != done {
		w.t.Fatalf("the lease has done %q, want %q", w.lease.Done, done)
	}
}

// progress returns a commit under the worker's lease.
func (w *worker) progress(next int64, ranges string) store.PositionCommit {
	w.t.Helper()
	set, err := offsets.Parse(ranges)
	if err != nil {
		w.t.Fatal(err)
	}
	return store.PositionCommit{Partition: w.p, Consumer: "c", NextOffset: next, Generation: w.lease.Generation, Done: set}
}

func (w *worker) seek(next int64) {
	w.t.Helper()
	w.committed(store.PositionCommit{Partition: w.p, Consumer: "c", NextOffset: next, Rewind: true})
}

// stands expects the position, the done offsets and the lag.
func (w *worker) stands(next int64, done string, lag int64) store.ConsumerPosition {
	w.t.Helper()
	c, err := w.Consumer(w.ctx, w.p.Topic, "c")
	if err != nil {
		w.t.Fatal(err)
	}
	at := c.Partitions[0]
	if at.NextOffset != next || at.Done.String() != done || at.Lag != lag {
		w.t.Fatalf("at %d with done %q and lag %d; want %d, %q and %d", at.NextOffset, at.Done, at.Lag, next, done, lag)
	}
	return at
}

// bury commits the dead letter of a record, together with a position.
func (w *worker) bury(dead store.Partition, key string, offset int64, c store.PositionCommit) ([]store.Ack, error) {
	return w.buryAll(dead, key, c, offset)
}

// buryAll commits the dead letters of several records in one unit.
func (w *worker) buryAll(dead store.Partition, key string, c store.PositionCommit, originals ...int64) ([]store.Ack, error) {
	var letters []batch.Record
	for _, offset := range originals {
		origin := batch.Header{Name: "oncelog-origin", Value: fmt.Sprintf("%s/0/%d", w.p.Topic, offset)}
		letters = append(letters, batch.Record{Value: []byte("copy"), Timestamp: batch.NoTimestamp, Headers: []batch.Header{origin}})
	}
	return w.Commit(w.ctx, store.Unit{
		Key: &store.Key{Text: key}, Appends: []store.Append{{Partition: dead, Batch: Records(letters...)}}, Positions: []store.PositionCommit{c},
	})
}

// doneMerged: commits add offsets, and never move the position further than they say.
func doneMerged(e *env) {
	w := e.working(10)
	e.committed(w.progress(0, "3-4,8"))
	if at := w.stands(0, "3-4,8", 7); !at.CommittedAt.IsZero() {
		e.t.Errorf("the position has not moved, but it counts as committed: %+v", at)
	}
	e.committed(w.progress(2, "0,4-5"))
	w.stands(2, "3-5,8", 4)
	e.committed(w.progress(2, "")) // which renews the lease
	e.committed(w.progress(2, "2"))
	w.stands(2, "2-5,8", 3)
	e.committed(w.progress(4, ""))
	w.stands(4, "4-5,8", 3)
	e.committed(w.progress(9, "8"))
	w.stands(9, "", 1)
}

func doneRefused(e *env) {
	w := e.working(10)
	e.committed(w.progress(2, "4"))
	byHand, back, fenced := w.progress(3, "6"), w.progress(1, "6"), w.progress(3, "6")
	byHand.Generation, back.Rewind, fenced.Generation = 0, true, fenced.Generation+1
	for _, c := range []struct {
		commit store.PositionCommit
		code   store.Code
	}{
		{byHand, store.CodeInvalidArgument},
		{back, store.CodeInvalidArgument},
		{fenced, store.CodeConsumerFenced},
		{w.progress(1, "6"), store.CodeOffsetBehind},
		{w.progress(3, "6,9-10"), store.CodeOffsetOutOfRange},
	} {
		e.coded(c.commit.String(), e.positions(c.commit), c.code)
		w.stands(2, "4", 7)
	}
}

// doneLimits: an offset may not be too far ahead, and the largest set that every engine accepts can be stored.
func doneLimits(e *env) {
	w := e.working(store.MaxBatchRecords)
	end := int64(store.MaxBatchRecords)
	for filler := Batch("", store.MaxBatchRecords/2); end <= offsets.MaxAhead+1; end += int64(filler.Count) {
		e.stored(store.Append{Partition: w.p, Batch: filler}, end)
	}
	e.coded("too far ahead", e.positions(w.progress(0, strconv.Itoa(offsets.MaxAhead))), store.CodeInvalidArgument)
	e.committed(w.progress(1, strconv.Itoa(offsets.MaxAhead)))

	ranges := []offsets.Range{{First: offsets.MaxAhead, Last: offsets.MaxAhead}}
	for after := int64(1); len(ranges) < offsets.MaxRanges; {
		step := int64(128) // the smallest number that takes two bytes
		if len(ranges) <= 26 {
			step = 16384 // and three
		}
		ranges = append(ranges, offsets.Range{First: after + step, Last: after + 2*step})
		after += 2*step + 1
	}
	all := offsets.Of(ranges...)
	e.committed(w.progress(1, all.Below(offsets.MaxAhead).String()))
	w.stands(1, all.String(), end-1-all.Count())
	e.leases(upTo(0, claim(w.p, "c", "m")))
	longest := claim(w.p, "c", strings.Repeat("m", store.MaxTopicName))
	if w.lease = e.leased(longest, 1); w.lease.Done != all {
		e.t.Errorf("the lease has done %q", w.lease.Done)
	}
	e.committed(w.progress(ranges[1].Last+1, strconv.FormatInt(ranges[1].Last+5, 10))) // it passes one range, and adds another
}

// doneClaims: a claim begins at the first offset that is not done, and there is none if all are.
func doneClaims(e *env) {
	w := e.working(10)
	e.committed(w.progress(2, "3-5,8"))
	w.claims(2, "3-5,8")
	e.committed(w.progress(3, ""))
	w.claims(6, "3-5,8")
	e.committed(w.progress(3, "6-9"))
	e.leases(claim(w.p, "c", "m"))
	w.stands(3, "3-9", 0)
	e.stored(plain(w.p, "new"), 10)
	w.claims(10, "3-9")
}

func doneSeeks(e *env) {
	w := e.working(10)
	e.committed(w.progress(2, "3-5,8"))
	w.seek(5)
	w.stands(5, "5,8", 3)
	w.seek(5)
	w.stands(5, "", 5)

	w.claims(5, "")
	e.committed(w.progress(5, "8"))
	w.seek(4)
	w.stands(4, "", 6)

	w.claims(4, "")
	e.committed(w.progress(5, "8"))
	back := w.progress(5, "")
	back.Rewind = true
	e.committed(back)
	w.stands(5, "8", 4)
	back.NextOffset = 4
	e.committed(back)
	w.stands(4, "", 6)
}

// doneClearedWakesClaims: a seek to the same position gives a waiting member records again.
func doneClearedWakesClaims(e *env) {
	w := e.working(3)
	e.committed(w.progress(0, "0-2"))
	e.leases(claim(w.p, "c", "m"))
	got := make(chan []store.Lease, 1)
	go func() {
		leases, _ := e.Claim(e.ctx, claim(w.p, "c", "m"))
		got <- leases
	}()
	time.Sleep(50 * time.Millisecond) // if the claim does not wait yet, it simply finds the records
	w.seek(0)
	select {
	case leases := <-got:
		if len(leases) != 1 || leases[0].NextOffset != 0 {
			e.t.Errorf("%+v", leases)
		}
	case <-time.After(30 * time.Second):
		e.t.Fatal("the claim still waits")
	}
}

// doneTrimmed: a record that was done when it was trimmed is not reported as lost.
func doneTrimmed(e *env) {
	w := e.working(10)
	e.committed(w.progress(1, "2-3,5-7"))
	e.trim(w.p, 6, 6)
	w.stands(1, "2-3,5-7", 2)
	if w.claims(8, "2-3,5-7"); w.lease.Trimmed != 2 {
		e.t.Errorf("%d records count as trimmed, want those at 1 and 4", w.lease.Trimmed)
	}
}

func doneFinished(e *env) {
	e.needs("streams")
	w := e.working(3)
	streams, _ := store.As[store.Streams](e.engine)
	if _, err := streams.CloseTopic(e.ctx, w.p.Topic); err != nil {
		e.t.Fatal(err)
	}
	for _, ranges := range []string{"1-2", "0"} {
		e.committed(w.progress(0, ranges))
		if c, err := e.Consumer(e.ctx, w.p.Topic, "c"); err != nil || c.Finished != (ranges == "0") {
			e.t.Errorf("after %s: %+v, %v", ranges, c, err)
		}
	}
}

// doneWithAppends: new offsets in done let a unit append without moving the position, once.
func doneWithAppends(e *env) {
	w, dead := e.working(10), e.topic()
	e.committed(w.progress(2, "5"))
	first, err := w.bury(dead, "first", 7, w.progress(2, "7"))
	if err != nil {
		e.t.Fatal(err)
	}
	w.stands(2, "5,7", 6)
	if again, err := w.bury(dead, "first", 7, w.progress(2, "7")); err != nil || !sameAck(again[0], first[0]) {
		e.t.Errorf("a retry: %+v, %v; want %+v", again, err, first)
	}
	_, err = w.bury(dead, "first", 7, w.progress(2, "7-8"))
	e.coded("a retry with other ranges", err, store.CodeKeyReused)
	for _, c := range []store.PositionCommit{
		w.progress(2, ""), w.progress(2, "7"), w.progress(2, "3,6-8"), w.progress(2, "6-7"),
		w.progress(2, "1"), w.progress(8, "7"), w.progress(1, "3"),
	} {
		_, err := w.bury(dead, "second", 7, c)
		if refusal := e.coded(c.String(), err, store.CodeOffsetBehind); refusal.Committed != 2 || refusal.Pointer != "/commits/0" {
			e.t.Errorf("%s: %+v", c, refusal)
		}
	}
	w.stands(2, "5,7", 6)
	if _, err := w.bury(dead, "third", 2, w.progress(2, "2")); err != nil {
		e.t.Fatal(err)
	}
	w.stands(2, "2,5,7", 5)
	if headers, err := e.Headers(e.ctx, dead, 0, 100); err != nil || len(headers) != 2 {
		e.t.Errorf("%d letters are stored, %v", len(headers), err)
	}
}

// doneConcurrent: of many who give up on the same record, one stores its letter.
func doneConcurrent(e *env) {
	w, dead := e.working(10), e.topic()
	var all sync.WaitGroup
	var stored atomic.Int32
	for i := range 12 {
		offset := int64(3 + i%2*2)
		c := w.progress(0, strconv.FormatInt(offset, 10))
		all.Go(func() {
			if _, err := w.bury(dead, strconv.Itoa(i), offset, c); err == nil {
				stored.Add(1)
			} else if store.CodeOf(err) != store.CodeOffsetBehind {
				e.t.Errorf("commit: %v", err)
			}
		})
	}
	all.Wait()
	if w.stands(0, "3,5", 8); stored.Load() != 2 {
		e.t.Errorf("%d letters were stored for two records", stored.Load())
	}
}

// doneErased: an erased record does not come back as a dead letter.
func doneErased(e *env) {
	e.needs("erase")
	w, dead := e.working(10), e.topic()
	e.erase(w.p, 1, 4)
	_, err := w.bury(dead, "erased", 4, w.progress(0, "4"))
	e.coded("the letter of an erased record", err, store.CodeConsumerFenced)
	e.bounds(dead, 0, 0)
	if _, err := w.bury(dead, "beside", 5, w.progress(0, "4-5")); err != nil {
		e.t.Errorf("the letter of the record after it: %v", err)
	}
	e.trim(w.p, 2, 2)
	if _, err := w.bury(dead, "trimmed", 1, w.progress(0, "1")); err != nil {
		e.t.Errorf("the letter of a trimmed record: %v", err)
	}
}

func doneRestart(e *env) {
	if e.f.Reopen == nil {
		e.t.Skip("the engine cannot be restarted")
	}
	w := e.working(10)
	e.committed(w.progress(2, "2-3,8"))
	for _, kill := range []bool{true, false} {
		e.restart(kill)
		w.stands(2, "2-3,8", 5)
		w.claims(4, "2-3,8")
	}
}
