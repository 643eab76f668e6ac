package bolt_test

import (
	"bytes"
	"errors"
	"strconv"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// copiedWrites returns an append as a copy of a Durable Stream has it: one record for the first write of each producer.
func copiedWrites(p store.Partition, producers ...string) store.Append {
	records := make([]batch.Record, len(producers))
	for i, id := range producers {
		w := store.Write{Producer: id}
		records[i] = batch.Record{
			Timestamp: batch.NoTimestamp, Value: []byte("of " + id), ValueForm: batch.FormText, Headers: w.Headers(),
		}
	}
	return store.Append{Partition: p, Batch: storetest.Records(records...)}
}

func (r *rig) writerState(p store.Partition, producer string) store.WriterState {
	r.t.Helper()
	state, err := r.WriterState(ctx, p.Topic, producer)
	if err != nil {
		r.t.Fatal(err)
	}
	return state
}

func (r *rig) firstWrite(p store.Partition, producer string) store.Append {
	r.t.Helper()
	a := copiedWrites(p, producer)
	a.Write = &store.Write{Producer: producer, After: r.writerState(p, producer).Revision}
	return a
}

// corruptRowWith damages the first row of a bucket that has a text.
func (r *rig) corruptRowWith(bucket, text string) {
	r.t.Helper()
	r.editFile(func(tx *bbolt.Tx) error {
		c := tx.Bucket([]byte(bucket)).Cursor()
		k, v := c.First()
		for k != nil && !bytes.Contains(v, []byte(text)) {
			k, v = c.Next()
		}
		v = bytes.Clone(v)
		v[bytes.Index(v, []byte(text))] ^= 1
		return c.Bucket().Put(k, v)
	})
}

// Two writes that depend on the same revision of the stream meet in one group.
func TestWritesInOneGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("ds.a", nil)
	a, b := r.firstWrite(p, "p"), r.firstWrite(p, "q")
	codes := map[store.Code]int{}
	release := r.Block()
	group := r.enqueue(a, b)
	release()

	for _, done := range group {
		codes[store.CodeOf(<-done)]++
	}
	if codes[store.CodeVersionMismatch] != 1 || r.bounds(p).HighWatermark != 1 {
		t.Errorf("got codes %v and the stream ends at %d; want one version-mismatch and the end at 1", codes, r.bounds(p).HighWatermark)
	}
}

// A checkpoint takes the row of a producer, which writes again before the file has that row. If the newer row left memory
// with the older one, the retry of the second write would be stored again.
func TestCheckpointKeepsANewerWriter(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("ds.a", nil)
	r.mustAppend(r.firstWrite(p, "p"))
	second := r.firstWrite(p, "p")
	second.Write.Seq = 1
	finish := r.BeginCheckpoint()
	_, err := r.commit(second)
	if err = errors.Join(err, finish()); err != nil {
		t.Fatal(err)
	}

	if state := r.writerState(p, "p"); state.Seq != 1 {
		t.Errorf("after the checkpoint, the producer has the state %+v, want sequence 1", state)
	}
}

func TestWritersAreLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("ds.a", func(c *store.Config) { c.MaxBatchBytes = store.MaxPayloadBytes })

	ids := make([]string, store.MaxWriters-1)
	for i := range ids {
		ids[i] = strconv.Itoa(i)
	}

	r.mustAppend(copiedWrites(p, ids[:store.MaxBatchRecords]...))
	r.mustAppend(copiedWrites(p, ids[store.MaxBatchRecords-5000:]...)) // those that it has twice count once
	r.mustAppend(r.firstWrite(p, "last"))
	r.close()
	r.check()
	r.open()
	_ = r.expectRefused(r.firstWrite(p, "one more"), store.CodeInvalidArgument)
	r.mustAppend(r.firstWrite(p, "17"))
}

// Damage must not make a retry pass for a new write. But it must not keep an operator from trimming it away, either.
func TestWritersOfDamagedRecords(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	p := r.createTopic("ds.a", nil)
	for _, id := range []string{"before", "damaged", "after"} {
		r.mustAppend(copiedWrites(p, id))
	}

	r.close()
	r.corruptRowWith("batches", "of damaged")
	r.open()
	if state, err := r.WriterState(ctx, p.Topic, "damaged"); store.CodeOf(err) != store.CodeRecordsDamaged {
		t.Fatalf("WriterState = %+v, %v; want records-damaged", state, err)
	}
	if _, err := r.Trim(ctx, p, 3); err != nil {
		t.Fatal(err)
	}
	if !r.writerState(p, "before").Known || !r.writerState(p, "after").Known {
		t.Error("the producers of the intact records are not known")
	}
}

func TestDamagedWriter(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	t.Cleanup(r.close)
	p := r.createTopic("ds.a", nil)
	r.mustAppend(r.firstWrite(p, "p"))
	r.close()
	r.corruptRowWith("writers", "\x00")
	if report, err := bolt.Check(r.dir, nil); err != nil ||
		!strings.Contains(strings.Join(report.Problems, "\n"), "the state of 0 can be read") {
		t.Errorf("Check = %+v, %v; want a problem with the state of the writers", report, err)
	}

	r.open()
	if state, err := r.WriterState(ctx, p.Topic, "p"); store.CodeOf(err) != store.CodeRecordsDamaged {
		t.Errorf("WriterState = %+v, %v; want records-damaged", state, err)
	}
	// The damage could be in the row's key, so the row could be this producer's.
	if state, err := r.WriterState(ctx, p.Topic, "another"); store.CodeOf(err) != store.CodeRecordsDamaged {
		t.Errorf("WriterState beside the damaged row = %+v, %v; want records-damaged", state, err)
	}
	r.expectAdvice(repairCommand)
	r.mustAppend(plain(p, 1))
}
