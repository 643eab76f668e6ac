package bolt_test

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// The log line "recovered" counts the appends from both the bbolt file and the write-ahead log, in all partitions.
func TestRecoveryLogsSnapshotsAndReplayedAppends(t *testing.T) {
	t.Parallel()
	r := newRig(t, bolt.Options{})
	a, b := r.createTopic("a", nil), r.createTopic("b", nil)
	expectLogged := func(end func(), want string) {
		t.Helper()
		r.log.reset()
		r.restart(end)
		if got := r.log.String(); !strings.Contains(got, want) {
			t.Errorf("recovery logged %q, want %q", got, want)
		}
	}

	pid := r.newPID()
	r.mustAppend(idempotent(a, pid, 0, 0, 3))
	r.mustAppend(idempotent(b, pid, 0, 0, 3))
	r.succeed(r.ExpireProducer(ctx, b, pid)) // this is replayed too, but is not an append
	expectLogged(r.crash, " snapshots=0 replayed=2 ")

	// The checkpoint that saves a's snapshot also moves b's append to the bbolt file.
	_, err := r.TakeSnapshots(ctx, store.SnapshotFilter{Topic: "a"})
	r.succeed(err)
	r.mustAppend(idempotent(a, pid, 0, 3, 3))
	r.mustAppend(plain(a, 10))
	expectLogged(r.crash, " snapshots=1 replayed=3 ")

	expectLogged(r.close, " snapshots=2 replayed=0 ")
}
