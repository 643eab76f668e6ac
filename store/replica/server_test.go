package replica

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

const silence = 20 * time.Second

func TestTakeover(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end         func(*node)
		least, most time.Duration
	}{
		"killed": {(*node).kill, silence, silence + 2*time.Second},
		"closed": {func(n *node) { check(n.t, n.Close()) }, 0, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *world) {
				writer := w.writer(after(silence), func(_ *node, o *Options) { o.Name = "one" })
				standby, never := w.start(after(silence)), w.start(after(Never))
				time.Sleep(3 * time.Minute)
				if s := standby.server.ReplicaStatus(); s.Role != store.RoleStandby || s.Writer != "one" ||
					s.Silence > heartbeatInterval {
					t.Fatalf("beside an idle writer: %+v", s)
				}

				writer.add("a")
				c.end(writer)
				start := time.Now()
				check(t, standby.wait())
				if took := time.Since(start); took < c.least || took > c.most {
					t.Errorf("it took %s", took)
				}
				if ack, err := send(t.Context(), standby, "a"); err != nil || !ack.Duplicate {
					t.Errorf("a retry gets %+v, %v", ack, err)
				}

				check(t, standby.Close())
				time.Sleep(time.Hour)
				wantErr(t, never.stop(), context.Canceled)
			})
		})
	}
}

func TestOutageIsNoSilence(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		writer, standby := w.writer(), w.start(after(silence))
		time.Sleep(2 * time.Second)
		writer.use(unreachable)
		standby.use(unreachable)
		time.Sleep(time.Minute)
		if s := standby.server.ReplicaStatus(); s.Outage != "connection refused" {
			t.Errorf("status %+v", s)
		}

		standby.use(nil)
		time.Sleep(silence / 2)
		writer.use(nil)
		time.Sleep(time.Minute)
		writer.add("a")
	})
}

func TestTakeoverFromABusyWriter(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		slow := via(func(_ context.Context, _ bucket.Request, do func() error) error {
			time.Sleep(17 * time.Millisecond)
			defer time.Sleep(17 * time.Millisecond)
			return do()
		})

		old := w.writer(slow)
		var acknowledged []string
		busy := begin(func() error {
			for i := 0; ; i++ {
				if _, err := send(t.Context(), old, fmt.Sprint(i)); err != nil {
					return err
				}
				acknowledged = append(acknowledged, fmt.Sprint(i))
			}
		})

		time.Sleep(time.Second)
		start := time.Now()
		next := w.lead(slow)
		wantCode(t, busy.result(), store.CodeCommitTimeout)
		if time.Since(start) > 3*time.Second {
			t.Errorf("it took %s", time.Since(start))
		}
		wantValues(t, next, acknowledged...)
	})
}

func TestRestartCopiesWhatWasInDoubt(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer()
		n.add("a")
		n.freeze()
		wantCode(t, n.beginAdd("in doubt").result(), store.CodeCommitTimeout)
		wantCode(t, n.beginAdd("refused").result(), store.CodeNotReady)
		time.Sleep(time.Minute) // a checkpoint is due
		n.kill()
		start := time.Now()
		n = w.lead(in(n.dir), after(silence))
		if time.Since(start) > time.Second {
			t.Errorf("it has waited %s for itself", time.Since(start))
		}

		n.add("b")
		wantValues(t, n, "a", "in doubt", "b")
		wantValues(t, w.lead(), "a", "in doubt", "b")
	})
}

// A checkpoint's last group is in one slot, but the log has gone on by the time that it asks.
func TestHoldReturnsNoPlaceBeyondALaterGroup(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer()
		n.add("a")
		group, slot := n.uploader.lastReplicatedGroup, n.ReplicaStatus().Slot
		n.add("b", "c", "d")
		if place, err := n.uploader.Hold(group); err != nil || place.Slot > slot+1 || place != w.object(place.Slot).logPosition() {
			t.Errorf("the group is in slot %d, and a follower would go on at %d, %v", slot, place.Slot, err)
		}
	})
}

func resealed(content []byte, change func([]byte)) []byte {
	content = slices.Clone(content[:len(content)-sha256.Size])
	change(content)
	sum := sha256.Sum256(content)
	return append(content, sum[:]...)
}

func TestDamageIsNeverTakenOver(t *testing.T) {
	t.Parallel()
	flipped := func(b []byte) []byte { b[len(b)/2] ^= 1; return b }
	for name, c := range map[string]struct {
		object string
		change func([]byte) []byte
		want   error
	}{
		"gap":          {logObjectName(3), func([]byte) []byte { return nil }, ErrDamaged},
		"no slot 0":    {logObjectName(0), func([]byte) []byte { return nil }, ErrDamaged},
		"bit":          {logObjectName(3), flipped, ErrDamaged},
		"cut off":      {logObjectName(5), func(b []byte) []byte { return b[:len(b)-1] }, ErrDamaged},
		"another past": {logObjectName(3), func(b []byte) []byte { return resealed(b, func(b []byte) { b[40]++ }) }, ErrDamaged},
		"newer":        {logObjectName(5), func(b []byte) []byte { return resealed(b, func(b []byte) { b[9]++ }) }, bolt.ErrNewer},
		"base":         {basePrefix, flipped, ErrDamaged},
		"no base":      {basePrefix, func([]byte) []byte { return nil }, ErrDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *world) {
				n := w.writer()
				n.add("a", "b", "c")
				n.kill()
				name := w.names(c.object)[0]
				w.replace(name, c.change(w.content(name)))
				before := w.names("")
				wantErr(t, w.start().wait(), c.want)
				dir := filepath.Join(t.TempDir(), "new")
				_, err := Restore(t.Context(), w, dir, time.Time{}, Options{})
				wantErr(t, err, c.want)
				if _, err := os.Stat(dir); err == nil || !slices.Equal(w.names(""), before) {
					t.Errorf("something was written: %v, %v", err, w.names(""))
				}
			})
		})
	}
}

func TestStandbyDoesNotTakeOverInAGap(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		writer, standby := w.writer(), w.start(after(silence))
		time.Sleep(time.Second)
		thaw := standby.freeze()
		writer.add("a")
		slot := writer.ReplicaStatus().Slot
		writer.add("b")
		writer.kill()
		w.replace(logObjectName(slot), nil)
		thaw()
		wantErr(t, standby.wait(), ErrDamaged)
	})
}

func TestDirectoryAheadOfTheBucketKeepsItsData(t *testing.T) {
	t.Parallel()
	for _, rewritten := range []bool{false, true} {
		simulate(t, func(t *testing.T, w *world) {
			n := w.writer()
			n.add("a")
			check(t, n.Close())

			for _, name := range w.names(logPrefix)[3:] {
				w.replace(name, nil)
			}
			if rewritten {
				other := w.lead()
				other.add("x")
				other.kill()
			}

			wantErr(t, w.start(in(n.dir)).wait(), ErrDamaged)
			check(t, bolt.Leave(n.dir, bolt.Options{}))
			wantValues(t, openPlain(t, n.dir), "a")
		})
	}
}

func openPlain(t *testing.T, dir string) *bolt.Store {
	t.Helper()
	s, err := bolt.Open(dir, bolt.Options{DiskReserve: -1})
	check(t, err)
	t.Cleanup(func() { check(t, s.Close()) })
	return s
}

func TestRefusedStartWritesNothing(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		empty := &world{bucket.NewMemory(), t}
		n := empty.start()
		wantErr(t, n.wait(), ErrNoStore)
		if files, _ := os.ReadDir(n.dir); len(files) > 0 || len(empty.names("")) > 0 {
			t.Errorf("there is now %v and %v", files, empty.names(""))
		}
		other, plain, before := newWorld(t).lead(), t.TempDir(), w.names("")
		check(t, errors.Join(other.Close(), openPlain(t, plain).Close()))
		wantErr(t, w.start(in(other.dir)).wait(), bolt.ErrNotAttached)
		wantErr(t, w.start(in(plain)).wait(), bolt.ErrNotAttached)
		wantErr(t, Init(t.Context(), w, "", Options{}), ErrUsed)
		wantErr(t, Init(t.Context(), empty, other.dir, Options{}), bolt.ErrAttached)
		insecure := errors.New("no tokens")
		wantErr(t, w.start(func(_ *node, o *Options) { o.CaughtUp = func() error { return insecure } }).wait(), insecure)

		start := time.Now()
		if err := w.start(via(unreachable)).wait(); !strings.Contains(fmt.Sprint(err), "cannot be reached") ||
			time.Since(start).Round(2*time.Second) != commandRetryTimeout {
			t.Errorf("%v after %s", err, time.Since(start))
		}
		if !slices.Equal(w.names(""), before) || len(empty.names("")) > 0 {
			t.Errorf("there is now %v and %v", w.names(""), empty.names(""))
		}
	})
}
