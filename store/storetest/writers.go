package storetest

import (
	"strconv"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
)

func testWriters(t *testing.T, f Factory) {
	for name, test := range map[string]func(*env){
		"revisions":       writersRevisions,
		"outlive-records": writersOutliveRecords,
		"later-headers":   writersIgnoreLaterHeaders,
		"new-topic":       writersOfANewTopic,
		"copy":            writersOfACopy,
		"many":            writersOfALargeCopy,
		"other-topics":    writersOfOtherTopics,
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, f)
			if e.writers() == nil {
				t.Skip("the engine has no Durable Streams")
			}
			test(e)
		})
	}
}

func (e *env) writers() store.Writers {
	w, _ := store.As[store.Writers](e.engine)
	return w
}

// durable creates a Durable Stream that has a state from the start.
func (e *env) durable(name string) store.Partition {
	e.t.Helper()
	if _, err := e.writers().CreateStream(e.ctx, name, store.DefaultsOf(e.engine)); err != nil {
		e.t.Fatalf("create stream %s: %v", name, err)
	}
	return store.Partition{Topic: name}
}

func (e *env) writerState(p store.Partition, producer string) store.WriterState {
	e.t.Helper()
	state, err := e.writers().WriterState(e.ctx, p.Topic, producer)
	if err != nil {
		e.t.Fatalf("state of writer %q in %s: %v", producer, p.Topic, err)
	}
	return state
}

// wrote fails unless a stream has this state for a producer, whatever its revision is.
func (e *env) wrote(p store.Partition, producer string, want store.WriterState) {
	e.t.Helper()
	got := e.writerState(p, producer)
	if got.Revision = want.Revision; got != want {
		e.t.Fatalf("writer %q in %s has the state %+v, want %+v", producer, p.Topic, got, want)
	}
}

// withHeaders returns an ordinary append with one record for each write, as a copy of a stream has them.
func withHeaders(p store.Partition, writes ...store.Write) store.Append {
	records := make([]batch.Record, len(writes))
	for i := range writes {
		records[i] = batch.Record{Timestamp: batch.NoTimestamp, Value: []byte("x"), ValueForm: batch.FormText, Headers: writes[i].Headers()}
	}
	return store.Append{Partition: p, Batch: Records(records...)}
}

// numbered returns the append for a write that has been checked against the stream's present state.
func (e *env) numbered(p store.Partition, w store.Write) store.Append {
	e.t.Helper()
	a := withHeaders(p, w)
	w.After = e.writerState(p, w.Producer).Revision
	a.Write = &w
	return a
}

func (e *env) eraseOne(p store.Partition, offset int64) {
	e.t.Helper()
	eraser, _ := store.As[store.Eraser](e.engine)
	if n, err := eraser.Erase(e.ctx, store.Erasure{Partition: p, Offsets: []int64{offset}}); n != 1 || err != nil {
		e.t.Fatalf("erase offset %d of %s: %d, %v", offset, p.Topic, n, err)
	}
}

// writersRevisions: of two writes that were checked against one state, only the first is stored. Other appends do not count.
func writersRevisions(e *env) {
	p := e.durable("ds.a")
	e.wrote(p, "p", store.WriterState{})
	first, second := e.numbered(p, store.Write{Producer: "p", Epoch: 2, StreamSeq: "a"}), e.numbered(p, store.Write{Producer: "q"})
	e.stored(plain(p, "ordinary"), 0)
	e.stored(first, 1)
	e.refused(first, store.CodeVersionMismatch)
	e.refused(second, store.CodeVersionMismatch)
	e.wrote(p, "q", store.WriterState{StreamSeq: "a"})

	e.stored(closing(e.numbered(p, store.Write{Producer: "p", Epoch: 2, Seq: 1})), 2)
	e.refused(e.numbered(p, store.Write{Producer: "p", Epoch: 3}), store.CodeTopicClosed)
	e.wrote(p, "p", store.WriterState{Known: true, Epoch: 2, Seq: 1, StreamSeq: "a"})
	e.wrote(p, "", store.WriterState{StreamSeq: "a"})
}

func writersOutliveRecords(e *env) {
	p := e.durable("ds.a")
	for seq, kill := range []bool{true, false, true} {
		next := int64(2 * seq)
		e.stored(e.numbered(p, store.Write{Producer: "trimmed", Seq: int64(seq)}), next)
		e.stored(e.numbered(p, store.Write{Producer: "erased", Epoch: int64(seq), StreamSeq: strconv.Itoa(seq)}), next+1)
		e.trim(p, next+1, next+1)
		e.eraseOne(p, next+1)
		e.clock.Add(30 * 24 * time.Hour) // native producers expire by then
		e.sweep()
		e.restart(kill)
		e.wrote(p, "trimmed", store.WriterState{Known: true, Seq: int64(seq), StreamSeq: strconv.Itoa(seq)})
		e.wrote(p, "erased", store.WriterState{Known: true, Epoch: int64(seq), StreamSeq: strconv.Itoa(seq)})
	}
}

func writersIgnoreLaterHeaders(e *env) {
	p := e.durable("ds.a")
	e.stored(withHeaders(p, store.Write{Producer: "p", Seq: 100, StreamSeq: "z"}), 0)
	e.restart(true)
	e.wrote(p, "p", store.WriterState{})
}

func writersOfANewTopic(e *env) {
	p := e.durable("ds.a")
	stale := e.numbered(p, store.Write{Producer: "p"})
	e.stored(stale, 0)
	if err := e.DeleteTopic(e.ctx, p.Topic); err != nil {
		e.t.Fatal(err)
	}
	e.durable(p.Topic)
	e.refused(stale, store.CodeVersionMismatch)
	e.restart(false)
	e.wrote(p, "p", store.WriterState{})
}

// writersOfACopy: a stream without a state notes the writers of its records before it loses them, however that comes about.
// It also notes those of the records that a later run of the copy brings, until its state is first asked for.
func writersOfACopy(e *env) {
	for name, remove := range map[string]func(p store.Partition, end int64){
		"ds.nothing":   func(store.Partition, int64) {},
		"ds.trim":      func(p store.Partition, end int64) { e.trim(p, end, end) },
		"ds.erasure":   func(p store.Partition, end int64) { e.eraseOne(p, end-2) },
		"ds.retention": func(p store.Partition, end int64) { e.clock.Add(2 * time.Hour); e.sweep(); e.bounds(p, end, end) },
	} {
		p := e.named(name, 1, func(c *store.Config) { c.RetentionMs = time.Hour.Milliseconds() })
		e.stored(withHeaders(p, store.Write{Producer: "all runs", Epoch: 3}, store.Write{Producer: "first run", Seq: 1, StreamSeq: "a"}), 0)
		e.stored(plain(p, "ordinary"), 2)
		remove(p, 3)
		e.restart(true)
		e.stored(withHeaders(p, store.Write{Producer: "second run", Epoch: 1}, store.Write{Producer: "all runs", Epoch: 3, Seq: 1}), 3)
		remove(p, 5)
		e.stored(withHeaders(p, store.Write{Producer: "all runs", Epoch: 3, Seq: 2, StreamSeq: "b"}), 5)
		e.wrote(p, "first run", store.WriterState{Known: true, Seq: 1, StreamSeq: "b"})
		e.stored(withHeaders(p, store.Write{Producer: "all runs", Epoch: 9, StreamSeq: "z"}), 6)
		e.restart(true)
		e.wrote(p, "second run", store.WriterState{Known: true, Epoch: 1, StreamSeq: "b"})
		e.wrote(p, "all runs", store.WriterState{Known: true, Epoch: 3, Seq: 2, StreamSeq: "b"})
	}
}

// writersOfALargeCopy has more producers than an engine may want to note in one step.
func writersOfALargeCopy(e *env) {
	const producers = 3000
	p := e.named("ds.a", 1)
	writes := make([]store.Write, producers)
	for seq := range int64(2) {
		for i := range writes {
			writes[i] = store.Write{Producer: strconv.Itoa(i), Seq: seq}
		}
		e.stored(withHeaders(p, writes...), seq*producers)
	}
	e.trim(p, 2*producers, 2*producers)
	e.restart(false)
	for i := range producers {
		e.wrote(p, strconv.Itoa(i), store.WriterState{Known: true, Seq: 1})
	}
}

func writersOfOtherTopics(e *env) {
	for _, p := range []store.Partition{e.named("orders", 1), e.named("ds.wide", 2)} {
		_, err := e.writers().WriterState(e.ctx, p.Topic, "p")
		e.coded("the state of "+p.Topic, err, store.CodeInvalidArgument)
		a := plain(p, "x")
		a.Write = &store.Write{Producer: "p"}
		e.refused(a, store.CodeVersionMismatch)
	}
	_, err := e.writers().WriterState(e.ctx, "ds.missing", "p")
	e.coded("the state of a missing topic", err, store.CodeUnknownTopic)
	_, err = e.writers().CreateStream(e.ctx, "chat", store.DefaultsOf(e.engine))
	e.coded("a stream with another name", err, store.CodeInvalidArgument)
}
