package storetest

import (
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/oncelog/oncelog/store"
)

// These tests cover [store.Write.Previous]. An engine may ignore that field, so they accept a conflict between
// different producers, but never a write that is stored although its own producer's state has changed.

// newIndependentAppend builds an append of the Durable Streams protocol that depends only on the current state of
// its own producer.
func (e *testEnv) newIndependentAppend(p store.Partition, w store.Write) store.Append {
	e.t.Helper()
	w.Previous = new(e.streamWriterState(p, w.Producer))
	return e.newDurableStreamAppend(p, w)
}

// testIndependentWriteConflictsWithOwnProducer sends each write a second time, as if an attempt had arrived after
// its retry. Successive writes differ only in whether the producer is known, in the sequence, or in the epoch.
func testIndependentWriteConflictsWithOwnProducer(e *testEnv) {
	p := e.createDurableStream("ds.a")
	for i, w := range []store.Write{{Producer: "p"}, {Producer: "p", Seq: 1}, {Producer: "p", Epoch: 1, Seq: 1}} {
		a := e.newIndependentAppend(p, w)
		e.expectStored(a, int64(i))
		e.expectRejected(a, store.CodeVersionMismatch)
		e.restartEngine(i%2 == 1)
		e.expectRejected(a, store.CodeVersionMismatch)
		e.expectStreamWriterState(p, "p", store.WriterState{Known: true, Epoch: w.Epoch, Seq: w.Seq})
	}
}

func testIndependentWriteAfterOtherProducers(e *testEnv) {
	p := e.createDurableStream("ds.a")
	independent := e.newIndependentAppend(p, store.Write{Producer: "p"})
	dependent := e.newDurableStreamAppend(p, store.Write{Producer: "r"})
	e.expectStored(e.newIndependentAppend(p, store.Write{Producer: "q"}), 0)
	e.expectRejected(dependent, store.CodeVersionMismatch)
	e.expectStored(e.newDurableStreamAppend(p, store.Write{StreamSeq: "a"}), 1)

	_, err := e.engine.Commit(e.ctx, store.Unit{Appends: []store.Append{independent}})
	end := int64(3)
	if err != nil {
		e.expectErrorCode("a write after those of other producers", err, store.CodeVersionMismatch)
		end--
	}
	e.expectBounds(p, 0, end)
	e.expectStreamWriterState(p, "p", store.WriterState{Known: err == nil, StreamSeq: "a"})
}

func testStreamSeqWriteIsNeverIndependent(e *testEnv) {
	p := e.createDurableStream("ds.a")
	withProducer := e.newIndependentAppend(p, store.Write{Producer: "p", StreamSeq: "a"})
	without := e.newIndependentAppend(p, store.Write{StreamSeq: "a"})
	e.expectStored(e.newIndependentAppend(p, store.Write{Producer: "q", StreamSeq: "b"}), 0)
	e.expectRejected(withProducer, store.CodeVersionMismatch)
	e.expectRejected(without, store.CodeVersionMismatch)
}

func testIndependentWriteToRecreatedStream(e *testEnv) {
	p := e.createDurableStream("ds.a")
	stale := e.newIndependentAppend(p, store.Write{Producer: "p"})
	if err := e.DeleteTopic(e.ctx, p.Topic); err != nil {
		e.t.Fatal(err)
	}
	e.createDurableStream(p.Topic)
	e.expectRejected(stale, store.CodeVersionMismatch)
}

// testRacingCopiesOfIndependentWrites sends several copies of each producer's write at once. At most one copy of
// each may be stored, and the producer's state must say whether one was.
func testRacingCopiesOfIndependentWrites(e *testEnv) {
	const producers, copies = 8, 4
	p := e.createDurableStream("ds.a")
	var appends [producers]store.Append
	for i := range appends {
		appends[i] = e.newIndependentAppend(p, store.Write{Producer: strconv.Itoa(i)})
	}

	var stored [producers]atomic.Int64
	var all sync.WaitGroup
	for n := range producers * copies {
		all.Go(func() {
			_, err := e.engine.Commit(e.ctx, store.Unit{Appends: []store.Append{appends[n/copies]}})
			if err == nil {
				stored[n/copies].Add(1)
			} else if store.CodeOf(err) != store.CodeVersionMismatch {
				e.t.Errorf("a write of producer %d: %v", n/copies, err)
			}
		})
	}
	all.Wait()

	var total int64
	for i := range stored {
		n := stored[i].Load()
		total += n
		if n > 1 {
			e.t.Fatalf("the write of producer %d was stored %d times", i, n)
		}
		e.expectStreamWriterState(p, strconv.Itoa(i), store.WriterState{Known: n == 1})
	}
	if total == 0 {
		e.t.Fatal("every write was refused")
	}
	e.expectBounds(p, 0, total)
}
