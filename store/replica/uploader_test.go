package replica

import (
	"context"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/replica/bucket"
	"github.com/oncelog/oncelog/store/storetest"
)

func TestSlowOrHungRequestFailsNoAppend(t *testing.T) {
	t.Parallel()
	for name, net := range map[string]bucket.Network{
		"one write hangs":      disturbing("Create", logPrefix, once(delaying(forEver))),
		"one read hangs":       disturbing("Get", logPrefix, once(delaying(forEver))),
		"each write takes 4 s": disturbing("Create", logPrefix, delaying(4*time.Second)),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *world) {
				n := w.writer()
				n.use(net)
				check(t, n.Confirm(t.Context()))
				n.add("a", "b")
				wantValues(t, n, "a", "b")
			})
		})
	}
}

func TestSlowLinkIsNoOutageAndNoSilence(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer(func(n *node, _ *Options) { n.wrap = func(b bucket.Bucket) bucket.Bucket { return slowLink{b} } })
		standby := w.start(after(silence))
		var appends []*pending
		for range 16 {
			a := store.Append{Partition: events, Batch: storetest.Texts(incompressible(1000 << 10))}
			appends = append(appends, begin(func() error { _, err := storetest.Append(t.Context(), n, "", a); return err }))
		}

		for _, p := range appends {
			check(t, p.result())
		}
		if standby.leads() {
			t.Error("the standby has taken over")
		}
	})
}

// Each case puts another server's object into a slot that the writer believes to be its own.
func TestWriterNoticesThatAnotherHasWonToo(t *testing.T) {
	t.Parallel()
	rival := func(w *world, slot uint64) *logObject {
		o, content := w.object(slot-1).buildNextLogObject(kindFence, writerIdentity{"rival", "rival"}, nil)
		w.replace(logObjectName(slot), content)
		return o
	}

	for name, overwrite := range map[string]func(w *world, n *node){
		"a slot with records": func(w *world, n *node) {
			n.add("b")
			rival(w, n.ReplicaStatus().Slot)
			n.add("c")
		},
		"the fence, much later": func(w *world, _ *node) { rival(w, 1) },
		"the rival goes on first": func(w *world, n *node) {
			n.add("b")
			next, content := rival(w, n.ReplicaStatus().Slot).buildNextLogObject(kindData, writerIdentity{}, nil)
			w.replace(logObjectName(next.Slot), content)
			n.beginAdd("c")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *world) {
				n := w.writer()
				time.Sleep(time.Minute)
				overwrite(w, n)
				time.Sleep(heartbeatInterval + maintenanceInterval)
				wantCode(t, n.Ready(), store.CodeNotReady)
				wantErr(t, n.Close(), bucket.ErrUnsafe)
			})
		})
	}

	simulate(t, func(t *testing.T, w *world) {
		check(t, w.writer().Close())
		lostFence := func(context.Context, bucket.Request, func() error) error {
			next, content := w.object(uint64(len(w.names(logPrefix))-1)).buildNextLogObject(kindFence, writerIdentity{}, nil)
			w.replace(logObjectName(next.Slot), content)
			return nil
		}
		wantErr(t, w.start(via(disturbing("Create", logPrefix, lostFence))).wait(), bucket.ErrUnsafe)
	})
}
