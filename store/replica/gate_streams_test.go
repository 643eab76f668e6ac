package replica

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/storetest"
)

func closeTopic(ctx context.Context, e store.Engine) error {
	last := store.Append{Partition: events, Batch: storetest.Texts("last"), Close: true}
	_, err := e.Commit(ctx, store.Unit{Key: &store.Key{Text: "last"}, Appends: []store.Append{last}})
	return err
}

// A reader that was told that a topic is closed would miss later records if a takeover undid the closing.
func TestEndIsHiddenUntilItIsCopied(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		ctx, first := t.Context(), w.writer()
		first.add("a")
		first.freeze()

		calls := []*pendingCall{
			startCall(func() error { return first.Wait(ctx, events, 2) }),
			startCall(func() error { return closeTopic(ctx, first) }),
			startCall(func() error { _, err := first.Bounds(ctx, events); return err }),
			startCall(func() error { _, err := first.Topic(ctx, events.Topic); return err }),
			startCall(func() error { _, err := readValues(ctx, first, 0); return err }),
		}

		first.kill()
		for _, call := range calls {
			wantCode(t, call.result(), store.CodeCommitTimeout)
		}

		second := w.lead()
		second.add("b")
		check(t, closeTopic(ctx, second))
		second.kill()

		third := w.lead()
		check(t, closeTopic(ctx, third))
		_, err := appendWithKey(ctx, third, "late")
		wantCode(t, err, store.CodeTopicClosed)
		wantCode(t, third.Wait(ctx, events, 3), store.CodeTopicClosed)
		wantValues(t, third, "a", "b", "last")
	})
}

// The new writer knows when the topic was last used, and a takeover does not count as a use.
func TestExpiryAfterATakeover(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		ctx, first := t.Context(), w.lead()
		config := store.DefaultConfig()
		config.ExpireAfterMs = time.Minute.Milliseconds()
		_, err := first.CreateTopic(ctx, events.Topic, 1, config)

		time.Sleep(30 * time.Second)
		ack, errSend := appendWithKey(ctx, first, "a")
		check(t, errors.Join(err, errSend))
		time.Sleep(20 * time.Second)

		first.kill()
		second := w.lead()
		wantCode(t, second.Wait(ctx, events, 1), store.CodeUnknownTopic)
		if life := time.Since(ack.AppendedAt); life < time.Minute || life > time.Minute+2*time.Second {
			t.Errorf("the topic expired %v after its last append, want 60 to 62 seconds", life)
		}
	})
}

// No producer's write waits for another's upload before it is stored, none is acknowledged or confirmed before its own
// upload, and the next writer knows them all.
func TestStreamProducersWaitForTheBucketTogether(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *world) {
		ctx, first := t.Context(), w.writer()
		stream := store.Partition{Topic: "ds.a"}
		_, err := first.CreateStream(ctx, stream.Topic, store.DefaultConfig())
		check(t, err)
		empty, err := first.WriterState(ctx, stream.Topic, "")
		check(t, err)

		write := func(e store.Engine, producer string) error {
			a := store.Append{
				Partition: stream, Batch: storetest.Texts(producer),
				Write: &store.Write{Producer: producer, After: empty.Revision, Previous: &empty},
			}
			_, err := e.Commit(ctx, store.Unit{Appends: []store.Append{a}})
			return err
		}

		producers := []string{"p", "q", "r"}
		thaw := first.freeze()
		var calls []*pendingCall
		for _, producer := range producers {
			calls = append(calls, startCall(func() error { return write(first, producer) }))
			state, err := first.WriterState(store.Peek(ctx), stream.Topic, producer)
			if err != nil || !state.Known {
				t.Fatalf("producer %s has the state %+v, %v; want it known before the upload", producer, state, err)
			}
		}

		calls = append(calls, startCall(func() error { return first.Confirm(ctx) }))
		for i, call := range calls {
			if isClosed(call.done) {
				t.Errorf("call %d returned %v before the upload, want it to wait", i, call.err)
			}
		}

		thaw()
		for _, call := range calls {
			check(t, call.result())
		}

		first.kill()
		second := w.lead()
		for _, producer := range producers {
			wantCode(t, write(second, producer), store.CodeVersionMismatch)
		}
		check(t, write(second, "new"))
	})
}
