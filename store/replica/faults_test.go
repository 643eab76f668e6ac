package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/replica/bucket"
	"github.com/oncelog/oncelog/store/replica/internal/stall"
	"github.com/oncelog/oncelog/store/storetest"
)

// This file has the ways in which real object stores and links are slow, refuse, or break their promises.

// disturbing is a network on which only requests of one method, for names with a prefix, go through another.
func disturbing(method, prefix string, other bucket.Network) bucket.Network {
	return func(ctx context.Context, r bucket.Request, do func() error) error {
		if r.Method == method && strings.HasPrefix(r.Name, prefix) {
			return other(ctx, r, do)
		}
		return do()
	}
}

func failing(err error) bucket.Network {
	return func(context.Context, bucket.Request, func() error) error { return err }
}

func delaying(d time.Duration) bucket.Network {
	return func(ctx context.Context, _ bucket.Request, do func() error) error {
		if err := sleep(ctx, d); err != nil {
			return err
		}
		return do()
	}
}

// once lets all requests but the first one through.
func once(first bucket.Network) bucket.Network {
	var used atomic.Bool
	return func(ctx context.Context, r bucket.Request, do func() error) error {
		if used.Swap(true) {
			return do()
		}
		return first(ctx, r, do)
	}
}

const forEver = 1000 * time.Hour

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

// slowLink sends half a MiB a second, and reports that as the client for S3 does.
type slowLink struct{ bucket.Bucket }

func (l slowLink) Create(ctx context.Context, name string, content []byte) error {
	const step = 64 << 10
	for range len(content) / step {
		stall.Sent(ctx, step)
		if err := sleep(ctx, time.Second/8); err != nil {
			return err
		}
	}
	return l.Bucket.Create(ctx, name, content)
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

// brittleLink takes a second for each read of a base, and breaks after twelve. It can read ranges.
type brittleLink struct {
	bucket.Bucket
	bytes *atomic.Int64 // of bases
}

func (l brittleLink) Get(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	content, size, err := l.Bucket.Get(ctx, name)
	return l.throttle(name, content), size, err
}

func (l brittleLink) GetRange(ctx context.Context, name string, offset, _ int64) (io.ReadCloser, error) {
	content, _, err := l.Bucket.Get(ctx, name)
	if err == nil {
		_, err = io.CopyN(io.Discard, content, offset)
	}
	return l.throttle(name, content), err
}

func (l brittleLink) throttle(name string, content io.ReadCloser) io.ReadCloser {
	if !strings.HasPrefix(name, basePrefix) {
		return content
	}
	reads := 0
	return io.NopCloser(readerFunc(func(p []byte) (int, error) {
		if reads++; reads > 12 {
			return 0, io.ErrUnexpectedEOF
		}
		time.Sleep(time.Second)
		n, err := content.Read(p[:min(len(p), 1<<10)])
		l.bytes.Add(int64(n))
		return n, err
	}))
}

func TestBrokenDownloadGoesOn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		link := brittleLink{w, new(atomic.Int64)}
		_, err := Restore(t.Context(), link, filepath.Join(t.TempDir(), "data"), time.Time{}, Options{})
		check(t, err)
		if size := len(w.content(w.names(basePrefix)[0])); size < 13<<10 || link.bytes.Load() != int64(size) {
			t.Errorf("%d bytes were read of a base with %d", link.bytes.Load(), size)
		}
	})
}

func TestSlowListHoldsUpNoBase(t *testing.T) {
	t.Parallel()
	for delay, cleans := range map[time.Duration]bool{2 * time.Minute: true, forEver: false} {
		simulate(t, func(t *testing.T, w *world) {
			n := w.writer(func(_ *node, o *Options) { o.logBytesPerBase, o.Keep = 1<<19, 0 })
			n.use(disturbing("List", logPrefix, delaying(delay)))
			for range 2 {
				_, err := storetest.Append(t.Context(), n, "", store.Append{Partition: events, Batch: storetest.Texts(incompressible(1 << 19))})
				check(t, err)
				if time.Sleep(3 * maintenanceInterval); time.Since(n.ReplicaStatus().BaseAt) > heartbeatInterval {
					t.Errorf("there is no new base: %+v", n.ReplicaStatus())
				}
				time.Sleep(heartbeatInterval)
			}
			time.Sleep(longStallTimeout + stallTimeout)
			_, _, err := w.Get(t.Context(), logObjectName(2))
			if s := n.ReplicaStatus(); (s.BaseError == "") != cleans || (err != nil) != cleans {
				t.Errorf("with lists of %s: %q, and slot 2: %v", delay, s.BaseError, err)
			}
		})
	}
}

func TestOverdueBaseIsReported(t *testing.T) {
	t.Parallel()
	for cause, hinder := range map[string]func(n *node) (end func()){
		"another backup": func(n *node) func() {
			b, err := n.Backup(n.t.Context())
			check(n.t, err)
			return func() { check(n.t, b.Close()) }
		},
		"being uploaded": func(n *node) func() {
			n.use(disturbing("Upload", "", once(delaying(time.Minute+time.Second))))
			return func() {}
		},
	} {
		simulate(t, func(t *testing.T, w *world) {
			n := w.writer(func(_ *node, o *Options) { o.logBytesPerBase = 1 << 19 })
			end := hinder(n)
			_, err := storetest.Append(t.Context(), n, "", store.Append{Partition: events, Batch: storetest.Texts(incompressible(1 << 19))})
			check(t, err)
			says := func(after time.Duration) string { time.Sleep(after); return n.ReplicaStatus().BaseError }
			early, late := says(overdueAfter), says(time.Minute-overdueAfter)
			end()
			if over := says(heartbeatInterval); early != "" || !strings.Contains(late, "overdue") || !strings.Contains(late, cause) || over != "" {
				t.Errorf("%s: %q, then %q, then %q", cause, early, late, over)
			}
		})
	}
}

func TestCleanUpRepeatsRequests(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		n := w.writer(via(disturbing("AbortUploads", "", once(failing(errors.New("SlowDown"))))))
		if time.Sleep(heartbeatInterval); n.ReplicaStatus().BaseError != "" {
			t.Error(n.ReplicaStatus().BaseError)
		}
	})
}

func TestRefusalEndsAStart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		wantErr(t, w.start(via(disturbing("Get", basePrefix, failing(bucket.ErrRefused)))).wait(), bucket.ErrRefused)

		hidesMissing := func(_ context.Context, _ bucket.Request, do func() error) error {
			if err := do(); !errors.Is(err, bucket.ErrMissing) {
				return err
			}
			return bucket.ErrDenied
		}
		if err := Init(t.Context(), bucket.NewMemory().Via(hidesMissing), "", Options{}); !strings.Contains(fmt.Sprint(err), "s3:ListBucket") {
			t.Errorf("a bucket that answers 403 for a missing object: %v", err)
		}
	})
}

func TestBadCredentialsAreNamed(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		writer, standby := w.writer(), w.start(after(Never))
		time.Sleep(time.Second)
		writer.use(disturbing("Create", "", failing(fmt.Errorf("%w (for arn:secret)", bucket.ErrDenied))))
		standby.use(failing(bucket.ErrExpired))
		wantCode(t, writer.beginAdd("a").result(), store.CodeCommitTimeout)
		for range 100 { // although reads succeed
			time.Sleep(100 * time.Millisecond)
			if text := fmt.Sprint(writer.Ready()); !strings.Contains(text, "refused the credentials") || strings.Contains(text, "arn") {
				t.Fatal(text)
			}
		}
		if s := standby.server.ReplicaStatus(); s.BadCredentials != bucket.ErrExpired.Error() {
			t.Errorf("the standby: %+v", s)
		}
		writer.use(nil)
		time.Sleep(time.Second)
		writer.add("b")
	})
}

func TestStandbyWithoutRoomSaysSo(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		w.writer()
		roomy := w.start(after(Never))
		full := w.start(after(Never), func(_ *node, o *Options) { o.Engine.DiskReserve = 1 << 60 })
		if time.Sleep(time.Second); roomy.server.ReplicaStatus().StandbyFull || !full.server.ReplicaStatus().StandbyFull {
			t.Errorf("%+v and %+v", roomy.server.ReplicaStatus(), full.server.ReplicaStatus())
		}
	})
}

func TestProbeWaitsForANameThatWasJustWritten(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, _ *world) {
		var mu sync.Mutex
		written := map[string]time.Time{}
		oneWriteASecond := func(_ context.Context, r bucket.Request, do func() error) error {
			mu.Lock()
			defer mu.Unlock()
			if r.Method == "Create" || r.Method == "Delete" {
				if time.Since(written[r.Name]) < time.Second {
					return errors.New("TooManyRequests")
				}
				written[r.Name] = time.Now()
			}
			return do()
		}
		check(t, Init(t.Context(), bucket.NewMemory().Via(oneWriteASecond), "", Options{}))
	})
}

func TestProbeRacesMoreThanOnce(t *testing.T) {
	t.Parallel()
	var refused atomic.Int64
	rarelyBoth := func(_ context.Context, _ bucket.Request, do func() error) error {
		if err := do(); !errors.Is(err, bucket.ErrExists) || refused.Add(1) != 15*(writersPerRace-1) {
			return err
		}
		return nil
	}
	wantErr(t, Init(t.Context(), bucket.NewMemory().Via(rarelyBoth), "", Options{}), bucket.ErrUnsafe)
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
