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

// TestCompact: a compaction frees the space of deleted data and changes nothing else, whether the store
// was closed or killed. If it is interrupted, the old file stays.
func TestCompact(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	r := newRig(t, bolt.WithEnoughFree(bolt.Options{}, 1)) // so that garbage is there
	p, doomed := r.topic("t", func(c *store.Config) { c.SegmentBytes = 1 << 20 }), r.topic("doomed", nil)
	pid := r.history(p)
	if _, _, err := bolt.Compact(ctx, r.dir, nil); !errors.Is(err, bolt.ErrInUse) {
		t.Errorf("of a store in use: %v", err)
	}
	if _, _, err := bolt.Compact(ctx, t.TempDir(), nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("of nothing: %v", err)
	}

	for range 20 {
		r.must(plain(p, 500<<10))
		r.must(plain(doomed, 500<<10))
	}

	_, err := r.Trim(ctx, p, r.ends(p).HighWatermark-2)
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
			if now, errNow := os.Stat(path); !errors.Is(err, context.Canceled) || errNow != nil ||
				!os.SameFile(before, now) || len(names(t, r.dir)) != 4 {
				t.Fatalf("ended after %d steps: %v, %v, %v", steps, err, errNow, names(t, r.dir))
			}
		}

		after, err := os.Stat(path)
		if err != nil || steps < 8 || before.Size() < 16<<20 || after.Size() > 6<<20 {
			t.Errorf("%d steps: %d bytes became %d, %v", steps, before.Size(), after.Size(), err)
		}

		r.restart(func() {})
		r.again(app(p, pid, 0, 4, 1))
		for range 20 {
			r.must(plain(p, 500<<10))
		}

		if _, err := r.Trim(ctx, p, r.ends(p).HighWatermark-2); err != nil {
			t.Fatal(err)
		}
		if err := r.Checkpoint(); err != nil {
			t.Fatal(err)
		}
	}
}
