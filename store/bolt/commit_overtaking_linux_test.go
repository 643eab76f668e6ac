package bolt_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

// The group has a batch that has overtaken its predecessor, and a copy of it, which is a duplicate of staged data.
func TestOvertakingBatchesAreNotAcknowledgedBeforeTheirSync(t *testing.T) {
	for name, c := range map[string]struct {
		errno syscall.Errno
		want  store.Code
	}{
		"the sync succeeds": {0, ""},
		"the sync fails":    {syscall.EIO, store.CodeStorageFailed},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFaultRig(t, bolt.Options{})
			p, pid := r.createTopic("t", nil), r.newPID()
			r.mustAppend(idempotent(p, pid, 0, 0, 1))
			first, second := idempotent(p, pid, 0, 1, 1), idempotent(p, pid, 0, 2, 1)

			release := r.Block()
			results := r.enqueue(second, second, first)
			r.fs.Inject(faultfs.Fault{Kind: faultfs.Sync, Delay: time.Hour, Errno: c.errno})
			release()
			r.waitUntil("the sync has begun", func() bool { return r.fs.Struck() > 0 })

			for i, result := range results {
				if len(result) > 0 {
					t.Fatalf("request %d returned %v during the sync, want it to wait", i, <-result)
				}
			}
			if end := r.bounds(p).HighWatermark; end != 1 {
				t.Errorf("during the sync, readers see %d records, want 1", end)
			}

			r.fs.Inject()
			for i, result := range results {
				if err := <-result; store.CodeOf(err) != c.want {
					t.Errorf("request %d = %v, want the code %q", i, err, c.want)
				}
			}

			r.restart(func() { _ = r.Crash() }) // Crash reports the failed sync again.
			for _, retry := range []store.Append{first, second} {
				_, err := r.commit(retry)
				r.succeed(err)
			}
			if end := r.bounds(p).HighWatermark; end != 3 {
				t.Errorf("after the retries, the partition has %d records, want 3", end)
			}
		})
	}
}
