package bolt_test

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/internal/page"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/storetest"
)

// These tests check that a repair gives up no more than was damaged.

func repairAndOpen(t *testing.T, files storeFiles) *repairedStore {
	t.Helper()
	dir := t.TempDir()
	report, err := files.restoreDamaged(dir)
	if err != nil || report.Repair == nil || report.Repair.Failure != nil {
		t.Fatalf("Restore = %+v, %v; want a repaired store", report, err)
	}

	s := &repairedStore{rig: newRigIn(t, dir, bolt.Options{}), Repair: *report.Repair}
	t.Cleanup(s.close)
	return s
}

// repairWithout closes the store, loses the first leaf of a bucket, and returns the repaired copy.
func repairWithout(t *testing.T, r *rig, bucket string) *repairedStore {
	t.Helper()
	r.close()
	files := r.copyOfFiles()
	clear(usedPages(files["oncelog.db"])[bucket][0])
	return repairAndOpen(t, files)
}

func TestRepairKeepsTheLeafUnderADamagedBranchKey(t *testing.T) {
	t.Parallel()
	intact := filesWithBatches(t, bolt.Options{}, 40)
	for child := range len(usedPages(intact["oncelog.db"])["batches"]) {
		files, content := intact.withOwn("oncelog.db")
		branch := usedPages(content)["batches branch"][0]
		keys := branch[page.ElementOffset(page.DecodeHeader(branch).Count):]
		keys[child*row.OffsetKeyLen] ^= 1

		if s := repairAndOpen(t, files); len(s.Lost) > 0 {
			t.Errorf("a bit in key %d of the branch costs %v, want no records", child, s.Lost)
		}
	}
}

// writeTwiceAndEraseTheSecond leaves a producer of repairStream at sequence 1, and the stream at the Stream-Seq b.
func (r *rig) writeTwiceAndEraseTheSecond(producer string) {
	r.t.Helper()
	for seq, streamSeq := range []string{"a", "b"} {
		w := &store.Write{Producer: producer, Seq: int64(seq), StreamSeq: streamSeq}
		w.After = r.writerState(repairStream, producer).Revision
		record := batch.Record{Timestamp: batch.NoTimestamp, Value: []byte("x"), ValueForm: batch.FormText, Headers: w.Headers()}
		r.mustAppend(store.Append{Partition: repairStream, Batch: storetest.Records(record), Write: w})
	}

	last := r.bounds(repairStream).HighWatermark - 1
	_, err := r.Erase(ctx, store.Erasure{Partition: repairStream, Offsets: []int64{last}})
	r.succeed(err)
}

// The stream is scanned again, but its records no longer show the last write, whose retry would bring it back.
func TestRepairKeepsAStreamProducerWhoseWriteIsErased(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	_, err := r.CreateStream(ctx, repairStream.Topic, store.DefaultConfig())
	r.succeed(err)
	r.writeTwiceAndEraseTheSecond("p")

	if got := repairWithout(t, r, "streams").writerState(repairStream, "p"); got.Seq != 1 {
		t.Errorf("without the stream's row, the producer has %+v, want its intact sequence 1", got)
	}
	r.open()
	if got := repairWithout(t, r, "writers").writerState(repairStream, "p"); got.StreamSeq != "b" {
		t.Errorf("without the producer's row, the stream has %+v, want its intact Stream-Seq b", got)
	}
}

func TestInterruptedRescanKeepsAStreamProducerWhoseWriteIsErased(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	others := make([]string, 3000) // more than one step of the scan takes
	for i := range others {
		others[i] = strconv.Itoa(i)
	}
	r.mustAppend(copiedWrites(r.createTopic(repairStream.Topic, nil), others...))
	r.writeTwiceAndEraseTheSecond("p")

	s := repairWithout(t, r, "streams")
	s.cancelScanAfterOneStep()
	s.crash()
	s.open()

	if got := s.writerState(repairStream, "p"); got.Seq != 1 {
		t.Errorf("after the rest of the scan, the producer has %+v, want its intact sequence 1", got)
	}
}

// cancelScanAfterOneStep begins the scan of repairStream, and lets it commit its progress once.
func (r *rig) cancelScanAfterOneStep() {
	r.t.Helper()
	scanning, cancel := context.WithCancel(ctx)
	release, result := r.Block(), make(chan error, 1)
	go func() {
		_, err := r.WriterState(scanning, repairStream.Topic, "")
		result <- err
	}()
	r.waitUntil("the first step is queued", func() bool { return r.Queued() > 0 })

	resume := r.PauseGroup(release)
	cancel()
	resume()
	if err := <-result; err == nil {
		r.t.Fatal("the scan has finished, want it to be cancelled")
	}
}

func TestRepairReportsLostAppendTimes(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	p := r.createTopic("t", nil)
	r.mustAppend(plain(p, 1))
	r.mustAppend(plain(p, 1))
	before, err := r.Headers(ctx, p, 0, 1)
	r.succeed(err)

	s := repairWithout(t, r, "history")
	if want := "the append times of offsets 0 to 1 are lost"; !s.warns(want) {
		t.Errorf("got the warnings %q, want %q", s.Warnings, want)
	}

	after, err := s.Headers(ctx, p, 0, 1)
	s.succeed(err)
	if after[0].AppendedAt.Before(before[0].AppendedAt) {
		t.Errorf("the record has the time %v, want none before %v", after[0].AppendedAt, before[0].AppendedAt)
	}
}

func TestRepairGivesARecoveredTopicNoRetention(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	r.mustAppend(plain(r.createTopic("t", nil), 1))

	got, err := repairWithout(t, r, "topics").Topic(ctx, "recovered-0")
	if err != nil || got.Config.RetentionMs != store.Keep || got.Config.RetentionBytes != store.Keep {
		t.Errorf("the recovered topic is %+v, %v; want it to keep its records", got, err)
	}
}

// A new topic must not get the uid, and so the rows, of an existing one.
func TestRepairReplacesTheCounterOfUIDs(t *testing.T) {
	t.Parallel()
	files := filesWithBatches(t, bolt.Options{}, 3)
	meta := usedPages(files["oncelog.db"])["meta"][0]
	meta[bytes.Index(meta, []byte("nextUID"))] ^= 1

	s := repairAndOpen(t, files)
	s.mustAppend(plain(s.createTopic("new", nil), 1))
	s.close()
	s.open()
	if got := s.valuesByOffset(store.Partition{Topic: "t"}); len(got) != 3 {
		t.Errorf("the old topic has %d records, want 3", len(got))
	}
}

func TestRepairGoesOnWithoutABranchPage(t *testing.T) {
	t.Parallel()
	m := newRepairModel(t, 1, "killed")
	for _, bucket := range []string{"batches", "history"} {
		files, content := m.files.withOwn("oncelog.db")
		clear(usedPages(content)[bucket+" branch"][0])

		s := m.repairAndCompare(t, files)
		s.expectWarning("a branch page of "+bucket+" is lost", "a branch page")
		if wantsLoss := bucket == "batches"; len(s.Lost) > 0 != wantsLoss {
			t.Errorf("without the branch page of %s, the records %v are lost; want a loss: %t", bucket, s.Lost, wantsLoss)
		}
	}
}

// After a lost write, the leaf of "chunks" still has the events that its page held before.
func TestRepairIgnoresEventsAmongTheChunks(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	stored := idempotent(r.createTopic("t", nil), r.newPID(), 0, 0, 1)
	r.mustAppend(stored)
	r.close()
	r.editFile(func(tx *bbolt.Tx) error {
		chunks := row.InChunks.Of(tx)
		onlyChunk, _ := chunks.Cursor().First()
		return errors.Join(chunks.Delete(onlyChunk), row.InHistory.Of(tx).ForEach(chunks.Put))
	})

	s := repairAndOpen(t, r.copyOfFiles())
	s.stored = r.stored
	s.expect()
	s.expectDuplicate(stored)
}

func (r *rig) createConsumerAtStart(p store.Partition, name string) {
	r.t.Helper()
	commit := store.PositionCommit{Partition: p, Consumer: name}
	r.succeed(r.committing(store.Unit{Positions: []store.PositionCommit{commit}})())
}

func TestRepairWarnsThatALostPositionCanSkipRecords(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	r.createConsumerAtStart(r.createTopic("t", nil), "c")

	repairWithout(t, r, "consumers").expectWarning("a position is lost", "starts at latest skips its backlog")
}

func TestRepairReplaysTheDeletionsInTheLog(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	r.createConsumerAtStart(r.createTopic("t", nil), "c")
	r.newName("import")
	topic, err := r.Topic(ctx, "t")
	r.succeed(err)
	setting := store.Setting{Topic: "t", TopicID: topic.ID, Name: "source", Value: []byte("x")}
	r.succeed(errors.Join(r.PutSetting(ctx, setting), r.Checkpoint()))

	setting.Value = nil
	r.succeed(errors.Join(r.PutSetting(ctx, setting), r.DeleteConsumer(ctx, "t", "c", ""), r.DeleteName(ctx, "import", "")))
	r.crash()
	files := r.copyOfFiles()
	clear(usedPages(files["oncelog.db"])["freelist"][0])

	s := repairAndOpen(t, files)
	if got, _, err := s.Settings(ctx); err != nil || len(got) > 0 {
		t.Errorf("Settings = %+v, %v; want the setting to stay deleted", got, err)
	}
	if got, err := s.Consumer(ctx, "t", "c"); err == nil {
		t.Errorf("Consumer = %+v, want it to stay deleted", got)
	}
	if got, err := s.Name(ctx, "import"); err == nil {
		t.Errorf("Name = %+v, want it to stay deleted", got)
	}
}
