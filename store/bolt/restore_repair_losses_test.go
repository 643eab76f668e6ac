package bolt_test

import (
	"bytes"
	"testing"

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

// The stream is scanned again, but its records no longer show the last write, whose retry would bring it back.
func TestRepairKeepsAStreamProducerWhoseWriteIsErased(t *testing.T) {
	t.Parallel()
	r := newRigIn(t, t.TempDir(), bolt.Options{})
	_, err := r.CreateStream(ctx, repairStream.Topic, store.DefaultConfig())
	r.succeed(err)
	for seq, streamSeq := range []string{"a", "b"} {
		w := &store.Write{Producer: "p", Seq: int64(seq), StreamSeq: streamSeq}
		w.After = r.writerState(repairStream, "p").Revision
		record := batch.Record{Timestamp: batch.NoTimestamp, Value: []byte("x"), ValueForm: batch.FormText, Headers: w.Headers()}
		r.mustAppend(store.Append{Partition: repairStream, Batch: storetest.Records(record), Write: w})
	}
	_, err = r.Erase(ctx, store.Erasure{Partition: repairStream, Offsets: []int64{1}})
	r.succeed(err)

	if got := repairWithout(t, r, "streams").writerState(repairStream, "p"); got.Seq != 1 {
		t.Errorf("without the stream's row, the producer has %+v, want its intact sequence 1", got)
	}
	r.open()
	if got := repairWithout(t, r, "writers").writerState(repairStream, "p"); got.StreamSeq != "b" {
		t.Errorf("without the producer's row, the stream has %+v, want its intact Stream-Seq b", got)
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
