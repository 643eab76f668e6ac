package importer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt"
)

// The files in testdata come from the tests of commit 32f4bc6, and each .txt from what that engine found in its
// file. They have what a server cannot be made to write on request: a tail, a base snapshot, dropped tombstones,
// and rows that are waiting to be deleted.

var options = bolt.Options{
	Now:               func() time.Time { return time.Date(2026, 1, 3, 3, 4, 5, 0, time.UTC) },
	DiskReserve:       -1,
	RetentionInterval: time.Hour,
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// oldBytes returns the uncompressed contents of a database file in testdata.
func oldBytes(name string) []byte {
	d := must(zstd.NewReader(nil))
	defer d.Close()
	return must(d.DecodeAll(must(os.ReadFile(filepath.Join("testdata", name+".db.zst"))), nil))
}

func writeFile(tb testing.TB, path string, b []byte) {
	tb.Helper()
	if err := os.WriteFile(path, b, 0o600); err != nil {
		tb.Fatal(err)
	}
}

// oldDir makes a data directory of format 3, changes it with edit if that is not nil, and returns its file too.
func oldDir(tb testing.TB, o *bbolt.Options, edit func(tx *bbolt.Tx) error) (dir string, file []byte) {
	tb.Helper()
	dir = tb.TempDir()
	path := filepath.Join(dir, fileName)
	writeFile(tb, path, oldBytes("format3"))
	if edit != nil {
		db := must(bbolt.Open(path, 0o600, o))
		if err := errors.Join(db.Update(edit), db.Close()); err != nil {
			tb.Fatal(err)
		}
	}
	return dir, must(os.ReadFile(path))
}

func fileNames(dir string) (names []string) {
	for _, e := range must(os.ReadDir(dir)) {
		names = append(names, e.Name())
	}
	return names
}

func wantFile(t *testing.T, path string, want []byte) {
	t.Helper()
	if got := must(os.ReadFile(path)); !bytes.Equal(got, want) {
		t.Errorf("the %d bytes of %s differ from the %d expected ones", len(got), path, len(want))
	}
}

// wantUnchanged checks that dir holds only the old database file, with the given contents.
func wantUnchanged(t *testing.T, dir string, file []byte) {
	t.Helper()
	wantFile(t, filepath.Join(dir, fileName), file)
	if got := fileNames(dir); len(got) != 1 {
		t.Errorf("the directory has %v, want only %s", got, fileName)
	}
}

// wantUpgraded opens a directory, and compares it with what the first engine found in it.
func wantUpgraded(t *testing.T, dir, name string) {
	t.Helper()
	s, err := Open(t.Context(), dir, options)
	if err != nil {
		t.Fatal(err)
	}

	got := describeStore(t.Context(), s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	text := must(os.ReadFile(filepath.Join("testdata", name+".txt")))
	want := strings.Split(strings.TrimSpace(string(text)), "\n")
	for i, line := range want {
		if i >= len(got) || got[i] != line {
			t.Fatalf("line %d is %q, want %q", i+1, got[min(i, len(got)-1)], line)
		}
	}
	if len(got) > len(want) {
		t.Errorf("got the additional lines %q, want none", got[len(want):])
	}

	if problems := must(bolt.Check(dir, nil)).Problems; len(problems) > 0 {
		t.Errorf("Check found the problems %q, want none", problems)
	}
}

// describeStore lists everything in a store, in the format of the .txt files in testdata.
func describeStore(ctx context.Context, s *bolt.Store) (lines []string) {
	addLine := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	var one batch.Builder
	one.Add(&batch.Record{Timestamp: batch.NoTimestamp})
	probe := one.Build()

	for _, t := range must(s.Topics(ctx, "", 100)) {
		c := t.Config
		addLine("topic %s %s, version %d, created %d, {RetentionMs:%d RetentionBytes:%d SegmentBytes:%d SegmentMs:%d "+
			"MaxBatchBytes:%d ProducerExpiryMs:%d MaxProducers:%d RequireIdempotence:%t}",
			t.Name, t.ID, t.Version, t.CreatedAt.UnixMilli(), c.RetentionMs, c.RetentionBytes, c.SegmentBytes,
			c.SegmentMs, c.MaxBatchBytes, c.ProducerExpiryMs, c.MaxProducers, c.RequireIdempotence)

		for n := range t.Partitions {
			p := store.Partition{Topic: t.Name, Number: n}
			info := must(s.Partition(ctx, p))
			addLine(" partition %d: %d to %d, %d bytes, %d producers", n, info.Earliest, info.HighWatermark, info.Bytes,
				info.Producers)

			for _, g := range info.Segments {
				addLine("  segment %d to %d, %d bytes in %d batches, since %d", g.BaseOffset, g.NextOffset, g.Bytes,
					g.Batches, g.CreatedAt.UnixMilli())
			}

			read := store.Read{Partition: p, Offset: info.Earliest, MaxRecords: 1000, MaxBytes: 1 << 20}
			for _, b := range must(s.Read(ctx, read)).Batches {
				addLine("  batch %d to %d at %d, crc %08x, sha256 %.8x", b.BaseOffset, b.LastOffset,
					b.AppendedAt.UnixMilli(), b.CRC, sha256.Sum256(b.Bytes))
				if b.Producer != nil {
					lines[len(lines)-1] += fmt.Sprintf(" by {ID:%d Epoch:%d BaseSeq:%d}", b.Producer.ID,
						b.Producer.Epoch, b.Producer.BaseSeq)
				}
			}

			for _, pr := range must(s.PartitionProducers(ctx, p, -1, 100)) {
				var window []int64
				for _, b := range pr.Recent {
					window = append(window, b.BaseOffset)
				}
				addLine("  producer %d: epoch %d, next %d, last %d, expires %d, window %v", pr.ID, pr.Epoch, pr.NextSeq,
					pr.LastTimestamp.UnixMilli(), pr.ExpiresAt.UnixMilli(), window)
			}

			for _, sn := range must(s.Snapshots(ctx, store.SnapshotFilter{Topic: t.Name, Partition: &n})) {
				addLine("  snapshot at %d, %s at %d, %d producers",
					sn.Offset, sn.Reason, sn.CreatedAt.UnixMilli(), sn.Producers)
			}

			for id := range int64(7) {
				for _, epoch := range []int64{0, 1, 3, 5} { // with a sequence so far ahead that nothing is stored
					_, err := s.Commit(ctx, store.Unit{Appends: []store.Append{{
						Partition: p, Batch: probe, Producer: &store.ProducerSeq{ID: id, Epoch: epoch, BaseSeq: 1 << 30},
					}}})
					if code := store.CodeOf(err); code != store.CodeOutOfOrderSequence {
						addLine("  append %d/%d: %s", id, epoch, code)
					}
				}
			}
		}
	}

	return lines
}

// damageFirstRow returns an edit that flips one bit in the first row of a bucket.
func damageFirstRow(bucket string) func(tx *bbolt.Tx) error {
	return func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte(bucket))
		k, v := b.Cursor().First()
		v = bytes.Clone(v)
		v[2] ^= 1
		return b.Put(bytes.Clone(k), v)
	}
}
