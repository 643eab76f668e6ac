package replica

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// crash ends a writer, and returns its directory as it was before, without the checkpoint that closing takes.
func (n *node) crash() string {
	synctest.Wait()
	dir := n.t.TempDir()
	check(n.t, os.CopyFS(dir, os.DirFS(n.dir)))
	n.kill()
	return dir
}

// losingLogObjects returns a network that acknowledges the writes of log objects, but stores nothing.
func losingLogObjects() bucket.Network {
	return onRequests("Create", logPrefix, func(context.Context, bucket.Request, func() error) error { return nil })
}

// addAndLose appends a value whose slot the bucket loses.
func (n *node) addAndLose(value string) {
	n.setNetwork(losingLogObjects())
	n.add(value)
	n.setNetwork(nil)
}

// wantAfterLeaving detaches a directory from its bucket, and checks the values that it has.
func wantAfterLeaving(t *testing.T, dir string, want ...string) {
	t.Helper()
	check(t, bolt.Leave(dir, bolt.Options{}))
	s, err := bolt.Open(dir, bolt.Options{})
	check(t, err)
	defer s.Close()
	wantValues(t, s, want...)
}

func TestLostSlotStopsTheWriter(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer()

		n.addAndLose("a")
		time.Sleep(3 * maintenanceInterval)

		wantErr(t, n.stop(), errObjectLost)
		wantErr(t, w.start().wait(), ErrDamaged)
		wantErr(t, w.start(inDir(n.dir)).wait(), ErrDamaged)
		wantAfterLeaving(t, n.dir, "a")
	})
}

func TestOlderGapIsReplacedByABase(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer()
		n.add("a")
		slot := n.ReplicaStatus().Slot
		n.add("b")
		check(t, n.stop())

		w.replace(logObjectName(slot), nil)
		n = w.lead(inDir(n.dir))
		time.Sleep(maintenanceInterval)
		n.kill()

		wantValues(t, w.lead(), "a", "b")
	})
}

func TestStartAtAGapKeepsTheJournal(t *testing.T) {
	t.Parallel()
	for name, content := range map[string][]byte{"missing": nil, "damaged": []byte("noise")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *world) {
				n := w.writer()
				n.add("a", "b")
				slot := n.ReplicaStatus().Slot
				n.add("c")
				dir := n.crash()
				w.replace(logObjectName(slot), content)

				for range 2 {
					wantErr(t, w.start(inDir(dir)).wait(), ErrDamaged)
				}
				wantAfterLeaving(t, dir, "a", "b", "c")
			})
		})
	}
}

func TestStartCopiesWhatTheEndOfTheLogLacks(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer()
		n.add("a")
		n.addAndLose("b")
		n.addAndLose("c")
		dir := n.crash()

		wantErr(t, w.start(inDir(dir), via(losingLogObjects())).wait(), ErrDamaged)

		n = w.lead(inDir(dir))
		n.add("c", "d")
		n.kill()
		wantValues(t, w.lead(), "a", "b", "c", "d")
	})
}

func TestJournalOfAReplacedWriterIsNotCopied(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer()
		n.add("a")

		n.setNetwork(unreachable)
		n.startAdd("never acknowledged")
		dir := n.crash()

		w.lead().add("b")
		wantValues(t, w.lead(inDir(dir)), "a", "b")
	})
}
