package bolt_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestCompact checks that a compaction frees the space of deleted data and changes nothing else, whether the store was
// closed or killed. If it is interrupted, the old file stays.
func TestCompact(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newRig(t, bolt.WithEnoughFree(bolt.Options{}, 1)) // so that garbage is there
	p, doomed := r.createTopic("t", func(c *store.Config) { c.SegmentBytes = 1 << 20 }), r.createTopic("doomed", nil)
	pid := r.writeHistory(p)
	if _, _, err := bolt.Compact(ctx, r.dir, nil); !errors.Is(err, bolt.ErrInUse) {
		t.Errorf("Compact of a store in use = %v, want ErrInUse", err)
	}
	if _, _, err := bolt.Compact(ctx, t.TempDir(), nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Compact of an empty directory = %v, want ErrNotExist", err)
	}

	for range 20 {
		r.mustAppend(plain(p, 500<<10))
		r.mustAppend(plain(doomed, 500<<10))
	}

	_, err := r.Trim(ctx, p, r.bounds(p).HighWatermark-2)
	if err = errors.Join(err, r.DeleteTopic(ctx, "doomed")); err != nil {
		t.Fatal(err)
	}

	delete(r.stored, doomed)
	for _, end := range []func(){r.close, r.crash} {
		end()
		path := filepath.Join(r.dir, "oncelog.db")
		before, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}

		steps := 0
		for ; ; steps++ {
			cancelled, cancel := context.WithCancel(ctx)
			n := 0
			_, _, err := bolt.Compact(cancelled, r.dir, func(int64, int64) {
				if n++; n > steps {
					cancel()
				}
			})

			cancel()
			if err == nil {
				break
			}
			if !errors.Is(err, context.Canceled) {
				t.Fatalf("Compact cancelled after %d steps = %v, want context.Canceled", steps, err)
			}
			if now, err := os.Stat(path); err != nil || !os.SameFile(before, now) {
				t.Fatalf("cancelled after %d steps: the old file is gone (%v), want it kept", steps, err)
			}
			if left := fileNames(t, r.dir); len(left) != 4 {
				t.Fatalf("cancelled after %d steps: the directory has %v, want only the store's 4 files", steps, left)
			}
		}

		after, err := os.Stat(path)
		r.succeed(err)
		if steps < 8 {
			t.Errorf("the compaction took %d steps, want at least 8", steps)
		}
		if before.Size() < 16<<20 || after.Size() > 6<<20 {
			t.Errorf("%d bytes became %d, want at least 16 MiB to become at most 6 MiB", before.Size(), after.Size())
		}

		r.restart(func() {})
		r.expectDuplicate(idempotent(p, pid, 0, 4, 1))
		for range 20 {
			r.mustAppend(plain(p, 500<<10))
		}

		if _, err := r.Trim(ctx, p, r.bounds(p).HighWatermark-2); err != nil {
			t.Fatal(err)
		}
		if err := r.Checkpoint(); err != nil {
			t.Fatal(err)
		}
	}
}
